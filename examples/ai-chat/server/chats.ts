// Reads chats, and carries out the writes of pages.

import { isDeepStrictEqual } from "node:util";
import { asSchema, getToolName, type ToolSet } from "ai";
import { HTTPException } from "hono/http-exception";
import type { Chunk, Decision, Message } from "../types";
import { isWaiting, removalOf, staleChat, stateOf, undecidedCalls } from "../types";
import { type Answer, append, interrupt, readChunks, release } from "./answers";
import { toMessage } from "./chunks";
import { type Database, pool, publish, transaction } from "./database";
import { storePhotos } from "./photos";
import { toolsOf } from "./tools";

const stalePage = new HTTPException(409, { message: staleChat });
const unnamedRemoval = new HTTPException(409, {
  message: "This would delete later questions, and the request has no `removes`. Copy your text, and reload the page.",
});

/** readChat returns the questions and answers of a chat. */
export async function readChat(db: Database, owner: string, chat: string): Promise<Message[]> {
  type Row = { id: string; length: number; question: Message; message: Message | null; batches: Chunk[][] | null };
  const { rows } = await db.query<Row>(`
    SELECT id, length, question, message,
      (SELECT json_agg(chunks ORDER BY start) FROM batches WHERE answer = id AND message IS NULL) AS batches
    FROM answers WHERE owner = $1 AND chat = $2 ORDER BY number`, [owner, chat]);

  const messages: Message[] = [];
  for (const { id, length, question, message, batches } of rows) {
    const answer = message ?? (await toMessage(id, batches?.flat() ?? []));
    messages.push(question, { ...answer, metadata: { ...answer.metadata, length } });
  }
  return messages;
}

/** chatOf returns the chat of an answer, which a retry or an edit may have deleted. */
async function chatOf(owner: string, id: string): Promise<string> {
  const { rows: [answer] } = await pool.query("SELECT chat FROM answers WHERE id = $1 AND owner = $2", [id, owner]);
  if (!answer) throw stalePage;
  return answer.chat;
}

/** Change gets a chat and its unfinished answer. It must compare them with `seen`, the stateOf what its page showed. */
type Change<Result> = (db: Database, messages: Message[], open?: Answer) => Promise<Result>;

/** lock runs a change while nothing else can write to the chat, and tells the user's pages about it. */
function lock<Result>(owner: string, chat: string, change: Change<Result>): Promise<Result> {
  return transaction(async (db) => {
    await db.query("SELECT pg_advisory_xact_lock(hashtext($1))", [`chat:${owner}:${chat}`]); // against other pages
    const { rows: [open] } = await db.query<Answer>(`
      SELECT id, owner, chat, length, attempt FROM answers
      WHERE owner = $1 AND chat = $2 AND message IS NULL FOR UPDATE`, [owner, chat]); // against the model

    await publish(db, `chat:${owner}:${chat}`, "changed");
    return change(db, await readChat(db, owner, chat), open);
  });
}

/**
 * ask stores a question, and returns the id of its answer. It stops the chat's unfinished answer. A question that the
 * chat already has replaces itself and all later messages. An id in its place asks the stored question again.
 * `removes` is the result of removalOf when the user began. Without it, only the answer that `seen` names can go.
 */
export function ask(owner: string, chat: string, seen: string, asked: Message | string, removes?: string[]) {
  return lock(owner, chat, async (db, messages, open) => {
    if (stateOf(messages) !== seen) throw stalePage;

    const isRetry = typeof asked === "string";
    const stored = messages.find(({ id, role }) => id === asked && role === "user");
    const question = isRetry ? stored : await storePhotos(db, owner, asked);
    if (!question) throw stalePage;

    const removal = removalOf(messages, question.id);
    if (!removes && removal.length > 1) throw unnamedRemoval;
    if (removes && !isDeepStrictEqual(removes, removal)) throw stalePage;

    if (open) await interrupt(db, open);

    await db.query(`
      DELETE FROM answers WHERE owner = $1 AND chat = $2
      AND number >= (SELECT number FROM answers WHERE owner = $1 AND chat = $2 AND question_id = $3)`,
      [owner, chat, question.id]);

    const { rows } = await db.query<{ id: string }>(
      "INSERT INTO answers (owner, chat, question_id, question) VALUES ($1, $2, $3, $4) RETURNING id",
      [owner, chat, question.id, JSON.stringify(question)]);
    return rows[0]!.id;
  });
}

/** stop ends an answer. It is no error if the chat's last answer has ended already. */
export async function stop(owner: string, id: string, seen: string): Promise<void> {
  await lock(owner, await chatOf(owner, id), async (db, messages, open) => {
    if (messages.at(-1)?.id !== id) throw stalePage;
    if (!open) return;
    if (stateOf(messages) !== seen) throw stalePage;
    await interrupt(db, open);
  });
}

/** decide adds the first decision about a stored call, and the answer continues when no call lacks one. */
export async function decide(owner: string, id: string, seen: string, decision: Decision): Promise<void> {
  await lock(owner, await chatOf(owner, id), async (db, messages, open) => {
    const answer = messages.at(-1);
    const isSameStep = stateOf(messages).split(",")[0] === seen.split(",")[0]; // it undoes no other call's decision
    const calls = answer?.id === id && isWaiting(answer) && isSameStep ? undecidedCalls(answer) : [];
    const call = calls.find(({ approval, toolCallId }) => {
      if ("approvalId" in decision) return approval?.id === decision.approvalId;
      return toolCallId === decision.toolCallId && !approval; // an output cannot take the place of an approval
    });

    if (!call || !open) {
      const isRepetition = (await readChunks(db, owner, id))?.some((chunk) => isDeepStrictEqual(chunk, decision));
      if (isRepetition) return;
      throw stalePage;
    }
    if ("output" in decision) await checkOutput(owner, getToolName(call), decision.output);

    if (calls.length > 1) {
      await append(db, open, [decision, { type: "finish", messageMetadata: { status: "waiting" } }]);
    } else {
      await append(db, open, [decision, { type: "start", messageMetadata: { status: "running" } }]);
      await release(db, open);
    }
  });
}

/** checkOutput refuses an output that does not fit the outputSchema of its tool, which the SDK does not check. */
async function checkOutput(user: string, name: string, output: unknown): Promise<void> {
  const tools: ToolSet = toolsOf({ user, keyOf: () => Promise.reject(new Error("only the writer runs tools")) });
  const result = await asSchema(tools[name]?.outputSchema).validate?.(output);
  if (result?.success !== false) return;
  throw new HTTPException(400, { message: `The output of ${name} is invalid: ${result.error.message}` });
}
