// The messages of the chat. Each change commits together with its broadcast and its entry in the feed.

import type { PoolClient } from "pg";
import type { Entry, Message } from "../events";
import { pool, publish, transaction } from "./database";

/** latestMessages returns what a page shows when it opens. */
export async function latestMessages(): Promise<Message[]> {
  return (await pool.query<Message>("SELECT id, author, text FROM messages ORDER BY id DESC LIMIT 200")).rows;
}

/** post stores a message once for each key. */
export function post(author: string, key: string, text: string): Promise<void> {
  return transaction(async (db) => {
    const { rows: [message] } = await db.query<Message>(
      "INSERT INTO messages (author, key, text) VALUES ($1, $2, $3) ON CONFLICT (author, key) DO NOTHING RETURNING id, author, text",
      [author, key, text],
    );
    if (!message) return; // send has repeated it
    await publish(db, "chat", "message", message);
    await addToFeed(db, `${author} wrote “${text}”`);
  });
}

function addToFeed(db: PoolClient, text: string): Promise<void> {
  return publish(db, "feed", "entry", { text, at: new Date().toISOString() } satisfies Entry);
}
