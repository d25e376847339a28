// One PostgreSQL server for all seeds. Each seed has its own copy of a database, and its own proxy for the reader.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import pg from "pg";
import { host, run } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";
import { splice } from "./network.mjs";

/** @import { Gates } from "./network.mjs" */

export const readerRights = "SELECT, UPDATE, DELETE ON skein.skein_outbox";
const tool = promisify(execFile);
const deadlock = /deadlock detected/;

export class Postgres {
  folder = mkdtempSync(path.join(tmpdir(), "skein-judge-"));
  backup = path.join(this.folder, "backup");
  #process = spawn(path.join(import.meta.dirname, "../../../examples/workspace/postgres"), [this.folder], {
    stdio: "ignore",
  });
  #pool = new pg.Pool({ host: this.folder, user: "postgres", max: 1 });

  /** @type {(database: string) => string} */
  url(database) {
    return `postgres:///${database}?user=postgres&host=${this.folder}`;
  }

  /** @type {(sql: string) => Promise<void>} creates the database that all seeds begin with, and its backup */
  async start(sql) {
    await eventually("PostgreSQL", () => this.#pool.query("SELECT 1").catch(() => false), 5 * 60_000);
    await this.#pool.query("CREATE ROLE app LOGIN; CREATE ROLE reader LOGIN");
    await this.#pool.query("CREATE DATABASE original");
    await run("skein", ["outbox", "migrate", "--database", `${this.url("original")}&schema=skein`]);
    const owner = new pg.Client({ host: this.folder, user: "postgres", database: "original" });
    await owner.connect();
    await owner.query(sql).finally(() => owner.end());
    await tool("pg_dump", ["--format=custom", "--file", this.backup, this.url("original")]);
  }

  /** @type {(name: string, gates: Gates) => Promise<Database>} */
  async copy(name, gates) {
    await this.#pool.query(`CREATE DATABASE ${name} TEMPLATE original`);
    return new Database(this, name).start(gates);
  }

  /** @type {(name: string) => Promise<unknown>} */
  drop(name) {
    return this.#pool.query(`DROP DATABASE ${name} WITH (FORCE)`);
  }

  async stop() {
    await this.#pool.end();
    this.#process.kill("SIGQUIT");
    await once(this.#process, "exit");
    rmSync(this.folder, { recursive: true });
  }
}

export class Database {
  #isReaderCut = false;
  /** @type {Set<net.Socket>} */
  #readers = new Set();
  #proxy = net.createServer();

  /**
   * @param {Postgres} server
   * @param {string} name
   */
  constructor(server, name) {
    Object.assign(this, { server, name, url: server.url(name) });
    // The end of a pool does not wait for its connections to close, so the drop of the database can break them.
    const pool = (user) => new pg.Pool({ host: server.folder, user, database: name, max: 3 }).on("error", () => {});
    this.owner = pool("postgres");
    /** It has no rights on the outbox. */
    this.app = pool("app");
  }

  /** @type {(gates: Gates) => Promise<this>} */
  async start(gates) {
    this.#proxy.on("connection", (near) => {
      if (this.#isReaderCut) return void near.destroy();
      this.#readers.add(near.on("close", () => this.#readers.delete(near)));
      void splice(near, net.connect(`${this.server.folder}/.s.PGSQL.5432`), () => gates.pass("publishes"));
    });
    await once(this.#proxy.listen(0, host), "listening");
    return this;
  }

  /** @returns {string} */
  get readerURL() {
    return `postgres://reader@${host}:${this.#proxy.address().port}/${this.name}?sslmode=disable&schema=skein`;
  }

  /** @type {() => () => void} returns the function that lets the reader connect again */
  cutReader() {
    this.#isReaderCut = true;
    for (const socket of this.#readers) socket.destroy();
    return () => (this.#isReaderCut = false);
  }

  /** @type {(tables: string[]) => Promise<Record<string, any[]>>} returns all their rows at one moment */
  async snapshot(tables) {
    const columns = tables.map((table) => `(SELECT coalesce(json_agg(${table}), '[]') FROM ${table}) AS ${table}`);
    return (await despiteDeadlocks(() => this.owner.query(`SELECT ${columns}`))).rows[0];
  }

  /** @type {() => Promise<unknown>} replaces the tables, the triggers and the outbox with those of the backup */
  restore() {
    const options = ["--clean", "--if-exists", "--single-transaction", "--dbname", this.url];
    return despiteDeadlocks(() => tool("pg_restore", [...options, this.server.backup]));
  }

  async stop() {
    this.#proxy.close();
    await Promise.all([this.owner.end(), this.app.end()]);
    await this.server.drop(this.name);
  }
}

/** @type {<T>(transaction: () => Promise<T>) => Promise<T>} repeats a transaction, as an application would */
export async function despiteDeadlocks(transaction) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await transaction();
    } catch (error) {
      if (!deadlock.test(error.message) || attempt === 10) throw error;
    }
  }
}
