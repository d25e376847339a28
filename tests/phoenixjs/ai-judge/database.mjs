// A real PostgreSQL in virtual time. It gets one query at a time, so a seed decides how transactions interleave.

import { AsyncLocalStorage } from "node:async_hooks";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import pg from "pg";
import { clearRealTimeout, clock, realTimeout } from "./clock.mjs";
import { example } from "./programs.mjs";

/** currentRequest has the HTTP request on whose behalf the server runs a query. */
export const currentRequest = new AsyncLocalStorage();

export class Database {
  #folder = mkdtempSync(path.join(tmpdir(), "ai-judge-"));
  #idle = [];
  #sessions = new Set();
  #blocked = new Set();

  async start() {
    const command = path.join(import.meta.dirname, "../../../examples/workspace/postgres");
    this.server = spawn(command, [this.#folder], { stdio: "ignore" });
    while (!(this.admin = await this.#connect().catch(() => null))) {
      if (this.server.exitCode !== null) throw new Error(`${command} has exited with status ${this.server.exitCode}`);
      await new Promise((resolve) => realTimeout(resolve, 200));
    }
    return this;
  }

  async stop() {
    this.server.kill("SIGQUIT");
    await once(this.server, "exit");
    rmSync(this.#folder, { recursive: true });
  }

  /** reset gives a world empty tables. */
  async reset(world) {
    clock.work.length = 0;
    for (const session of [...this.#blocked, ...this.#sessions]) await this.#close(session);
    Object.assign(this, { world, isDown: false, commits: 0 });

    const schema = readFileSync(path.join(example, "schema.sql"), "utf8");
    await this.admin.query(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${schema}`);
  }

  async rows() {
    const { rows } = await this.admin.query(`
      SELECT id, owner, chat, question, attempt, lease > to_timestamp($1) AS leased,
        (SELECT json_agg(chunks ORDER BY start) FROM batches WHERE answer = id) AS batches
      FROM answers ORDER BY number`, [Date.now() / 1000]);
    return rows;
  }

  /** disconnect rolls back the transactions of a process that has exited. */
  disconnect(process) {
    for (const session of this.#sessions) {
      if (session.process === process) clock.work.push(() => this.#close(session));
    }
  }

  /** driverOf returns the package pg for a process. */
  driverOf(process) {
    const connect = async () => {
      const session = { process, publishes: [], request: currentRequest.getStore() };
      this.#sessions.add(session);
      const release = () => void clock.work.push(() => this.#close(session));
      return { query: (text, values) => this.#query(session, text, values), release };
    };

    return {
      Pool: class {
        on() {}
        connect = connect;
        async query(text, values) {
          const client = await connect();
          return client.query(text, values).finally(client.release);
        }
      },
    };
  }

  async #connect() {
    const client = new pg.Client({ host: this.#folder, user: "postgres", options: "-c synchronous_commit=off" });
    await client.on("error", () => {}).connect();
    return client;
  }

  async #query(session, text, values) {
    // The outbox and its reader are simulated, like the rest of Skein.
    if (text.startsWith("INSERT INTO skein_outbox")) return session.publishes.push(values);

    const { random } = this.world;
    const latency = random.chance(0.02) ? 100 * random.next() : random.next();
    return new Promise((resolve, reject) => {
      const run = () => this.#run(session, text, values, { resolve, reject });
      clock.after(latency, () => clock.work.push(run), session.process);
    });
  }

  async #run(session, text, values, caller) {
    if (session.process.isGone) return;
    const broken = this.isDown && new Error("Connection terminated unexpectedly");
    const losesOnlyTheResponse = text === "COMMIT" && this.world.random.chance(0.5);
    if (broken && !losesOnlyTheResponse) return caller.reject(broken);

    // After its response, even a refused request starts the answers that are waiting. Their commits are not its write.
    const write = text === "COMMIT" && !session.request?.isAnswered && session.request?.write;
    const before = write && (await this.rows());

    const sql = text
      .replaceAll("now()", `to_timestamp(${Date.now() / 1000})`)
      .replace(/(idle_in_transaction_session_timeout = ).*/, "$1 0"); // it would count real time
    session.client ??= this.#idle.pop() ?? (await this.#connect());
    session.inTransaction ||= text.startsWith("BEGIN");
    session.result = session.client.query(sql, values).then(
      (result) => (broken ? () => caller.reject(broken) : () => caller.resolve(result)),
      (error) => () => caller.reject(error),
    );
    await this.#await(session);
    if (text !== "COMMIT") return;

    session.inTransaction = false;
    if (session.publishes.length > 0) this.commits++;
    if (write) this.world.checks.written(write, before, await this.rows());
    for (const [topic, event, payload] of session.publishes) this.world.edge.publish(topic, event, JSON.parse(payload));
    await this.#awaitBlocked();
  }

  /** await lets a query end, unless it waits for a lock. */
  async #await(session) {
    for (;;) {
      let timer;
      const report = await Promise.race([session.result, new Promise((resolve) => (timer = realTimeout(resolve, 10)))]);
      clearRealTimeout(timer);
      if (report) {
        this.#blocked.delete(session);
        if (!session.process.isGone) report();
        return;
      }

      const { rows } = await this.admin.query("SELECT pg_blocking_pids($1) AS pids", [session.client.processID]);
      if (rows[0].pids.length > 0) return void this.#blocked.add(session);
    }
  }

  async #awaitBlocked() {
    for (const session of [...this.#blocked]) await this.#await(session);
  }

  async #close(session) {
    const { client } = session;
    if (!this.#sessions.delete(session) || !client) return;

    if (this.#blocked.delete(session)) {
      await this.admin.query("SELECT pg_cancel_backend($1)", [client.processID]);
      await session.result;
    }
    if (session.inTransaction) await client.query("ROLLBACK");
    this.#idle.push(client);
    await this.#awaitBlocked();
  }
}
