// The app of docs/live-tables.md, which extends the guide. Each seed has its own database in one PostgreSQL server.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import pg from "pg";
import { host, run } from "../fleet.mjs";
import { eventually } from "../wait.mjs";
import { users } from "./actions.mjs";
import { Guide } from "./guide.mjs";
import { splice } from "./network.mjs";

/**
 * @import { Write } from "./guide.mjs"
 * @import { World } from "./world.mjs"
 */

const deadlock = "40P01";
const insertion = "INSERT INTO todos (owner, title) VALUES ($1, $2)";
/** One of the latest rows, for a random number in $1. */
const someRow = "(SELECT id FROM todos ORDER BY id DESC OFFSET floor($1::float * 6) LIMIT 1)";
/** @type {(choice: number) => string} */
const someUser = (choice) => users[Math.floor(choice * 1000) % users.length];

export class Table extends Guide {
  static #folder = "";
  /** @type {pg.Pool} */
  static #server;

  /** @type {() => Promise<() => Promise<void>>} starts PostgreSQL, and returns the function that stops it */
  static async setUp() {
    const folder = mkdtempSync(path.join(tmpdir(), "skein-judge-"));
    const script = path.join(import.meta.dirname, "../../../examples/workspace/postgres");
    const postgres = spawn(script, [folder], { stdio: "ignore" });
    [Table.#folder, Table.#server] = [folder, new pg.Pool({ host: folder, user: "postgres" })];
    await eventually("PostgreSQL", () => Table.#server.query("SELECT 1").catch(() => false), 5 * 60_000);
    return async () => {
      await Table.#server.end();
      postgres.kill("SIGQUIT");
      await once(postgres, "exit");
      rmSync(folder, { recursive: true });
    };
  }

  writes = ["insert", "insert", "edit", "delete", "give", "give", "editAll", "giveAll", "insertMany", "send"];
  remove = undefined; // the table has owners instead of members
  /** @type {pg.Pool | undefined} */
  #db;
  /** @type {net.Server | undefined} */
  #proxy;

  /** @type {Guide["prepare"]} */
  async prepare(world) {
    const { rules, python } = await super.prepare(world);
    const [folder, database] = [Table.#folder, `seed${world.random.seed}`];
    const block = (language) => this.blocks(language, "../tests/phoenixjs/testdata/rows-trigger")[0];
    const url = `postgres:///${database}?user=postgres&host=${folder}`;
    await Table.#server.query(`CREATE DATABASE ${database}`);
    await run("skein", ["outbox", "migrate", "--database", `${url}&schema=skein`]);
    this.#db = new pg.Pool({ host: folder, user: "postgres", database, max: 4 });
    await this.#db.query(block("sql"));
    this.#proxy = net.createServer((near) => {
      void splice(near, net.connect(`${folder}/.s.PGSQL.5432`), () => world.backend.gates.pass("publishes"));
    });
    await once(this.#proxy.listen(0, host), "listening");
    const proxied = `postgres://postgres@${host}:${this.#proxy.address().port}/${database}`;
    this.files["/chat.js"] += block("js");
    return {
      rules: rules + block("yaml").replace("namespaces:\n", ""),
      python: `${python}\nos.environ["DATABASE_URL"] = "${url}"\n${block("python")}`,
      flags: ["--database", `${proxied}?sslmode=disable&schema=skein`],
    };
  }

  async stop() {
    this.#proxy?.close();
    await this.#db?.end();
  }

  /** @type {Guide["loads"]} */
  loads(user) {
    return [`/todos/${user}`];
  }

  /** @type {Guide["view"]} */
  view = () => {
    const all = [...document.querySelectorAll("ol li")].map((item) => item.textContent);
    const lines = all.filter((line) => !line.startsWith("("));
    return { lines, isComplete: lines.length === all.length };
  };

  /** @type {Guide["rows"]} */
  async rows(world, user) {
    const sql = "SELECT title FROM todos WHERE owner = $1 ORDER BY date_trunc('milliseconds', created_at), id";
    return (await this.#db.query(sql, [user])).rows.map(({ title }) => title);
  }

  /** @type {Write} */
  async insert(world, tab, choice) {
    this.#write(world, insertion, someUser(choice), world.ledger.text());
  }

  /** @type {Write} A few of these exceed the history. */
  async insertMany(world, tab, choice) {
    const sql = "INSERT INTO todos (owner, title) SELECT $1, $2::text || n FROM generate_series(1, $3::int) AS n";
    this.#write(world, sql, someUser(choice), world.ledger.text(), Math.ceil(choice ** 3 * 150));
  }

  /** @type {Write} */
  async edit(world, tab, choice) {
    this.#write(world, `UPDATE todos SET title = $2 WHERE id = ${someRow}`, choice, world.ledger.text());
  }

  /** @type {Write} */
  async editAll(world, tab, choice) {
    const sql = "UPDATE todos SET title = $2::text || id WHERE owner = $1";
    this.#write(world, sql, someUser(choice), world.ledger.text());
  }

  /** @type {Write} */
  async delete(world, tab, choice) {
    this.#write(world, `DELETE FROM todos WHERE id = ${someRow}`, choice);
  }

  /** @type {Write} */
  async give(world, tab, choice) {
    const owner = choice < 0.2 ? null : someUser(choice);
    this.#write(world, `UPDATE todos SET owner = $2 WHERE id = ${someRow}`, choice, owner);
  }

  /** @type {Write} */
  async giveAll(world, tab, choice) {
    this.#write(world, "UPDATE todos SET owner = $1 WHERE id % 3 = $2", someUser(choice), Math.floor(choice * 3));
  }

  /** @type {Guide["writeToAll"]} */
  async writeToAll({ ledger }) {
    for (const user of users) await this.#db.query(insertion, [user, ledger.text()]);
  }

  /** @type {(world: World, sql: string, ...values: unknown[]) => void} */
  #write(world, sql, ...values) {
    world.note(`${sql.slice(0, 45)}: ${values.join(", ")}`);
    world.writes.push(this.#db.query(sql, values).catch((error) => {
      if (error.code !== deadlock) world.report(`a write fails: ${error.message}`);
    }));
  }
}
