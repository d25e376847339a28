// Stores the chunks of answers. Each change locks the answer's row, and commits together with its broadcast.

import type { Batch, Chunk, Status } from "../types";
import { closeParts, toMessage } from "./chunks";
import { type Database, pool, publish, transaction } from "./database";

export interface Answer {
  id: string;
  owner: string;
  chat: string;
  length: number;
  attempt: number;
}

/** claim begins a new attempt for answers that no process is writing. */
export async function claim(): Promise<Answer[]> {
  const { rows } = await pool.query<Answer>(`
    UPDATE answers SET attempt = attempt + 1, lease = now() + '10 s'
    WHERE id IN (SELECT id FROM answers WHERE message IS NULL AND lease < now() FOR UPDATE SKIP LOCKED)
    RETURNING id, owner, chat, length, attempt`);
  return rows;
}

/** save adds chunks and renews the lease. It returns false if the answer has ended, or has a later attempt. */
export function save({ id, attempt }: Answer, chunks: Chunk[], status: Status): Promise<boolean> {
  return transaction(async (db) => {
    const { rows: [answer] } = await db.query<Answer>(`
      UPDATE answers SET lease = now() + '10 s', length = length + $3
      WHERE id = $1 AND attempt = $2 AND message IS NULL
      RETURNING id, owner, chat, length, attempt`, [id, attempt, chunks.length]);
    if (!answer) return false;

    if (chunks.length > 0) {
      const batch: Batch = { start: answer.length - chunks.length, chunks };
      await db.query("INSERT INTO batches VALUES ($1, $2, $3)", [id, batch.start, JSON.stringify(chunks)]);
      await publish(db, `answer:${answer.owner}:${id}`, "batch", batch);
    }

    if (status !== "running") await end(db, answer, status);
    return status === "running";
  });
}

/** stop ends an answer, unless it has ended. It returns false if the user has no such answer. */
export function stop(owner: string, id: string): Promise<boolean> {
  return transaction(async (db) => {
    const { rows: [answer] } = await db.query<Answer & { running: boolean }>(
      "SELECT *, message IS NULL AS running FROM answers WHERE id = $1 AND owner = $2 FOR UPDATE", [id, owner]);
    if (answer?.running) await end(db, answer, "stopped");
    return answer !== undefined;
  });
}

/** end stores the finished message, and joins its batches into one. The caller has locked the answer's row. */
export async function end(db: Database, { id, owner, chat }: Answer, status: Status): Promise<void> {
  const written = (await readChunks(db, owner, id)) ?? [];
  const ending: Chunk[] = [...closeParts(written), { type: "finish", messageMetadata: { status } }];
  const chunks = [...written, ...ending];
  const message = JSON.stringify(await toMessage(id, chunks));

  await db.query("UPDATE answers SET message = $2, length = $3 WHERE id = $1", [id, message, chunks.length]);
  await db.query("DELETE FROM batches WHERE answer = $1", [id]);
  await db.query("INSERT INTO batches VALUES ($1, 0, $2)", [id, JSON.stringify(chunks)]);

  await publish(db, `answer:${owner}:${id}`, "batch", { start: written.length, chunks: ending } satisfies Batch);
  await publish(db, `chat:${owner}:${chat}`, "changed");
}

/** readChunks returns all chunks of an answer so far, or null if the user has no such answer. */
export async function readChunks(db: Database, owner: string, id: string): Promise<Chunk[] | null> {
  const { rows } = await db.query<{ chunks: Chunk[] | null }>(
    "SELECT chunks FROM answers LEFT JOIN batches ON answer = id WHERE id = $1 AND owner = $2 ORDER BY start",
    [id, owner],
  );
  return rows.length === 0 ? null : rows.flatMap(({ chunks }) => chunks ?? []);
}
