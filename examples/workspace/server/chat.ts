// The messages of the chat. Each change commits together with its broadcast and its entry in the feed.

import type { PoolClient } from "pg";
import type { Entry, Message } from "../events";
import { pool, publish, transaction } from "./database";

/** latestMessages returns what a page shows when it opens. */
export async function latestMessages(): Promise<Message[]> {
  return (await pool.query<Message>("SELECT id, author, text FROM messages ORDER BY id DESC LIMIT 200")).rows;
}

/** post stores a message once for each key. With ask, it also adds an empty answer for the assistant to write. */
export function post(author: string, key: string, text: string, ask: boolean): Promise<void> {
  return transaction(async (db) => {
    const { rows: [message] } = await db.query<Message>(
      "INSERT INTO messages (author, key, text) VALUES ($1, $2, $3) ON CONFLICT (author, key) DO NOTHING RETURNING id, author, text",
      [author, key, text],
    );
    if (!message) return; // send has repeated it
    await publish(db, "chat", "message", message);
    await addToFeed(db, `${author} ${ask ? "asked" : "wrote"} “${text}”`);
    if (ask) await beginAnswer(db, text);
  });
}

async function beginAnswer(db: PoolClient, question: string): Promise<void> {
  const { rows } = await db.query<Message>("INSERT INTO messages (author, question) VALUES ('Assistant', $1) RETURNING id, author, text", [question]);
  await publish(db, "chat", "message", rows[0]!);
}

/** Question is an answer that has no text yet. */
export interface Question {
  id: number;
  question: string;
}

/** openQuestions returns the oldest answers that the assistant has to write. */
export async function openQuestions(): Promise<Question[]> {
  return (await pool.query<Question>("SELECT id, question FROM messages WHERE text IS NULL ORDER BY id LIMIT 10")).rows;
}

/** finishAnswer stores the text of an answer, unless it has one. */
export function finishAnswer({ id, question }: Question, text: string): Promise<void> {
  return transaction(async (db) => {
    const { rows: [message] } = await db.query<Message>("UPDATE messages SET text = $2 WHERE id = $1 AND text IS NULL RETURNING id, author, text", [id, text]);
    if (!message) return;
    await publish(db, "chat", "message", message);
    await addToFeed(db, `The assistant answered “${question}”`);
  });
}

function addToFeed(db: PoolClient, text: string): Promise<void> {
  return publish(db, "feed", "entry", { text, at: new Date().toISOString() } satisfies Entry);
}
