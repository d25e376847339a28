// Stores the chunks of answers. Each change locks the answer's row, and commits together with its broadcast.

import type { Batch, Chunk } from "../types";
import { finish, toMessage } from "./chunks";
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

/** release lets the next attempt begin at once. */
export async function release(db: Database, { id, attempt }: Answer): Promise<void> {
  await db.query("UPDATE answers SET lease = '-infinity' WHERE id = $1 AND attempt = $2", [id, attempt]);
}

/** save adds a batch, and can be repeated. It returns false if the answer has ended, or has a later attempt. */
export function save({ id, attempt }: Answer, { start, chunks }: Batch): Promise<boolean> {
  return transaction(async (db) => {
    const { rows: [answer] } = await db.query<Answer>(`
      SELECT id, owner, chat, length, attempt FROM answers
      WHERE id = $1 AND attempt = $2 AND message IS NULL FOR UPDATE`, [id, attempt]);

    if (answer?.length === start) await append(db, answer, chunks);
    return answer !== undefined;
  });
}

/** interrupt ends a running or waiting answer. The caller has locked its row. */
export async function interrupt(db: Database, answer: Answer): Promise<void> {
  const written = (await readChunks(db, answer.owner, answer.id)) ?? [];
  await append(db, answer, await finish(written, "stopped"));
}

/** append stores and publishes chunks, and renews the lease. The caller has locked the answer's row. */
export async function append(db: Database, answer: Answer, chunks: Chunk[]): Promise<void> {
  const { id, owner, chat, length: start } = answer;
  const last = chunks.at(-1);
  const status = last?.type === "finish" ? last.messageMetadata?.status : "running";

  await db.query(`
    UPDATE answers SET length = length + $2, lease = CASE WHEN $3 THEN 'infinity' ELSE now() + '10 s' END
    WHERE id = $1`, [id, chunks.length, status === "waiting"]);
  if (!last) return;

  await db.query("INSERT INTO batches VALUES ($1, $2, $3)", [id, start, JSON.stringify(chunks)]);
  await publish(db, `answer:${owner}:${id}`, "batch", { start, chunks } satisfies Batch);
  if (status === "running") return;

  if (status !== "waiting") await end(db, answer);
  await publish(db, `chat:${owner}:${chat}`, "changed");
}

/** end stores the finished message, and joins its batches into one. */
async function end(db: Database, { id, owner }: Answer): Promise<void> {
  const chunks = (await readChunks(db, owner, id)) ?? [];
  await db.query("UPDATE answers SET message = $2 WHERE id = $1", [id, JSON.stringify(await toMessage(id, chunks))]);
  await db.query("DELETE FROM batches WHERE answer = $1", [id]);
  await db.query("INSERT INTO batches VALUES ($1, 0, $2)", [id, JSON.stringify(chunks)]);
}

/** readChunks returns all chunks of an answer so far, or null if the user has no such answer. */
export async function readChunks(db: Database, owner: string, id: string): Promise<Chunk[] | null> {
  const { rows } = await db.query<{ chunks: Chunk[] | null }>(
    "SELECT chunks FROM answers LEFT JOIN batches ON answer = id WHERE id = $1 AND owner = $2 ORDER BY start",
    [id, owner],
  );
  return rows.length === 0 ? null : rows.flatMap(({ chunks }) => chunks ?? []);
}
