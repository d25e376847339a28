// Transactions, and the publishes that belong to them.

import pg from "pg";

export type Database = pg.Pool | pg.PoolClient;

export const pool = new pg.Pool({ connectionString: process.env.SKEIN_DATABASE });

// Without listeners, a restart of PostgreSQL would end this process. The pool opens new connections.
pool.on("connect", (client) => client.on("error", (error) => console.error(`database: ${error.message}`)));
pool.on("error", () => {}); // the listener above has logged it

/** transaction commits everything that work writes, or nothing if it throws. */
export async function transaction<Result>(work: (db: Database) => Promise<Result>): Promise<Result> {
  const db = await pool.connect();
  try {
    // A frozen process must not keep an answer locked.
    await db.query("BEGIN; SET LOCAL idle_in_transaction_session_timeout = '10 s'");
    const result = await work(db);
    await db.query("COMMIT");
    db.release();
    return result;
  } catch (error) {
    db.release(true); // closes the connection, which rolls back
    throw error;
  }
}

/** publish sends a message if the transaction commits. Skein's outbox reader does the rest. */
export async function publish(db: Database, topic: string, event: string, payload: object = {}): Promise<void> {
  const values = [topic, event, JSON.stringify(payload)];
  await db.query("INSERT INTO skein_outbox (topic, event, payload) VALUES ($1, $2, $3)", values);
}

/** disconnect closes a user's sockets if the transaction commits. Devices that are still logged in reconnect. */
export async function disconnect(db: Database, user: string): Promise<void> {
  await db.query("INSERT INTO skein_outbox (action, target_user) VALUES ('disconnect', $1)", [user]);
}
