// Stores the questions of chats.

import type { Message } from "../types";
import { type Answer, end } from "./answers";
import { pool, publish, transaction } from "./database";

/** readChat returns the questions and answers of a chat. A running answer has no parts yet. */
export async function readChat(owner: string, chat: string): Promise<Message[]> {
  const { rows } = await pool.query<{ id: string; question: Message; message: Message | null }>(
    "SELECT id, question, message FROM answers WHERE owner = $1 AND chat = $2 ORDER BY number", [owner, chat]);

  return rows.flatMap(({ id, question, message }) => [
    question,
    message ?? { id, role: "assistant", parts: [], metadata: { status: "running" } },
  ]);
}

/**
 * ask stores a question, and returns the id of its answer. It stops the chat's running answer. A question that the
 * chat already has replaces itself and all later messages, which is how useChat edits and regenerates.
 */
export function ask(owner: string, chat: string, question: Message): Promise<string> {
  return transaction(async (db) => {
    const topic = `chat:${owner}:${chat}`;
    await db.query("SELECT pg_advisory_xact_lock(hashtext($1))", [topic]); // two devices can ask at once

    const running = await db.query<Answer>(
      "SELECT * FROM answers WHERE owner = $1 AND chat = $2 AND message IS NULL FOR UPDATE", [owner, chat]);
    for (const answer of running.rows) await end(db, answer, "stopped");

    await db.query(`
      DELETE FROM answers WHERE owner = $1 AND chat = $2
      AND number >= (SELECT number FROM answers WHERE owner = $1 AND chat = $2 AND question_id = $3)`,
      [owner, chat, question.id]);

    const { rows } = await db.query<{ id: string }>(
      "INSERT INTO answers (owner, chat, question_id, question) VALUES ($1, $2, $3, $4) RETURNING id",
      [owner, chat, question.id, JSON.stringify(question)]);
    await publish(db, topic, "changed");
    return rows[0]!.id;
  });
}
