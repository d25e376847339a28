// Runs the trigger and the pages that users wrote for 0.10.0, with PostgreSQL, Flask and supabase-js, and compares them
// with the table. tests/outbox runs this file.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, beforeEach, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { createClient } from "@supabase/supabase-js";
import { Window } from "happy-dom";
import pg from "pg";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { blocks, evaluate } from "../lib/blocks.mjs";
import { Fleet, addresses, binaries, run } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const manual = "tests/phoenixjs/manual/rows-trigger.md";
const [[rules], [schema], [route], [script, supabaseScript]] = ["yaml", "sql", "python", "js"]
  .map((language) => blocks(manual, language));
const supabaseRule = rules.split("\n")[1].replace("todos:", "realtime:todos:");
const config = `supabase: true\nconnect: open\ntoken_secrets: ${keyFile}\n${rules}${supabaseRule}\n`;
const fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config });
const folder = mkdtempSync(path.join(tmpdir(), "skein-tables-"));
const database = `postgres:///postgres?user=postgres&host=${folder}`;
const db = new pg.Pool({ host: folder, user: "postgres" });
const [backend, admin] = await addresses(2);

// The login of the guide is replaced by a header.
const flask = `
import os
from flask import Flask, abort, request
app = Flask(__name__)
def current_user():
    return request.headers.get("user") or abort(401)
${route}
app.run(*"${backend}".split(":"))`;

/** @type {import("node:child_process").ChildProcess[]} */
const children = [];
/** @type {(program: string, args: string[], env?: object) => import("node:child_process").ChildProcess} */
function start(program, args, env = {}) {
  children.unshift(spawn(program, args, { stdio: "ignore", env: { PATH: process.env.PATH, ...env } }));
  return children[0];
}

/** @type {import("node:child_process").ChildProcess} */
let reader;

before(async () => {
  chmodSync(folder, 0o755);
  start(path.join(import.meta.dirname, "../../../examples/workspace/postgres"), [folder]);
  start("/usr/bin/python3", ["-c", flask], { DATABASE_URL: database, PGTZ: "Asia/Tokyo" });
  await fleet.start();
  await eventually("PostgreSQL", () => db.query("SELECT 1").catch(() => false));
  await eventually("Flask", () => fetch(`http://${backend}`).catch(() => false));
  const outbox = ["--database", `${database}&schema=skein`];
  await run("skein", ["outbox", "migrate", ...outbox]);
  await db.query(schema);
  const ports = ["--router", fleet.routers[0].grpc, "--admin", admin];
  reader = start(path.join(binaries, "skein"), ["outbox", ...outbox, ...ports]);
});

beforeEach(async () => {
  await db.query("DELETE FROM todos");
  await published();
});

after(async () => {
  await db.end();
  for (const child of children) if (child.kill("SIGINT")) await once(child, "exit");
  await fleet.stop();
  rmSync(folder, { recursive: true });
});

/** @type {(sql: string) => Promise<number>} */
const count = async (sql) => Number((await db.query(`SELECT count(*) FROM ${sql}`)).rows[0].count);
const published = () =>
  eventually("an empty outbox", async () => !(await count("skein.skein_outbox WHERE failed_at IS NULL")));

/** @type {(user: string, path: string) => Promise<Response>} */
const get = (user, path) => fetch(`http://${backend}${path}`, { headers: { user } });

/** Page runs the script of the manual for one user. */
class Page {
  loads = 0;
  failing = false;
  document = new Window().document;

  /** @param {import("node:test").TestContext} t @param {string} user */
  constructor(t, user) {
    this.user = user;
    const getToken = () => sign({ sub: user });
    this.client = new SkeinClient(fleet.edges[0].socket, { transport: WebSocket, getToken, onError() {} });
    this.client.connect();
    t.after(() => this.client.close());
    const list = (topic, options) => this.client.list(topic, { ...options, load: () => this.#load(options.load) });
    this.list = evaluate(script, { client: { list }, user, document: this.document }, "todos").todos;
  }

  /** @param {string} path */
  async #load(path) {
    this.loads++;
    if (this.failing) throw new Error("the load has failed");
    return (await get(this.user, path)).json();
  }

  get lines() {
    return [...this.document.querySelectorAll("li")].map(({ textContent }) => textContent);
  }

  /** agrees waits until the page shows the rows of its user, and has the items that a load returns. */
  async agrees() {
    await published();
    const { rows } = await db.query(
      "SELECT title FROM todos WHERE owner = $1 ORDER BY date_trunc('milliseconds', created_at), id", [this.user]);
    const items = await (await get(this.user, `/todos/${this.user}`)).json();
    const byId = (list) => Object.fromEntries(list.map((item) => [item.id, item]));
    const wanted = ["current", rows.map(({ title }) => title), byId(items)];
    const shown = () => [this.list.status, this.lines, byId(this.list.items)];
    await eventually("the rows", () => isDeepStrictEqual(shown(), wanted))
      .catch(() => assert.deepEqual(shown(), wanted));
  }
}

/** @type {(t: import("node:test").TestContext) => Promise<Page[]>} */
async function open(t) {
  const pages = [new Page(t, "ada"), new Page(t, "bob")];
  for (const page of pages) await page.agrees();
  return pages;
}

/** @type {(pages: Page[], ...statements: string[]) => Promise<void>} */
async function follow(pages, ...statements) {
  for (const statement of statements) {
    await db.query(statement);
    for (const page of pages) await page.agrees();
  }
}

test("pages follow each kind of change without another load", async (t) => {
  const pages = await open(t);
  await follow(pages,
    "INSERT INTO todos (owner, title) VALUES ('ada', '<b>Buy milk</b>'), ('bob', 'Call'), (NULL, 'Nobody')",
    "SET LOCAL timezone = 'America/Lima'; UPDATE todos SET title = title || '!'",
    "UPDATE todos SET owner = 'bob' WHERE owner = 'ada'",
    "UPDATE todos SET owner = 'ada' WHERE title LIKE '%milk%'",
    "UPDATE todos SET owner = CASE WHEN owner IS NULL THEN 'ada' END",
    "UPDATE todos SET id = id + 1000",
    "INSERT INTO todos (id, owner, title) VALUES (9007199254740992, 'ada', 'even'), (9007199254740993, 'ada', 'odd')",
    "DELETE FROM todos WHERE title = 'even'",
    "BEGIN; DELETE FROM todos; ROLLBACK",
    "BEGIN; TRUNCATE todos; INSERT INTO todos (id, owner, title) VALUES (9007199254740993, 'bob', 'again'); COMMIT");
  assert.deepEqual(pages.map(({ lines, loads }) => [lines, loads]), [[[], 1], [["again"], 1]]);
});

test("swapped ids, and another trigger that changes the row again", async (t) => {
  t.after(() => db.query("DROP FUNCTION shout CASCADE"));
  await follow(await open(t),
    `ALTER TABLE todos DROP CONSTRAINT todos_pkey, ADD PRIMARY KEY (id) DEFERRABLE;
     CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql
       AS 'BEGIN UPDATE todos SET title = upper(title) WHERE id = NEW.id; RETURN NULL; END';
     CREATE TRIGGER earlier AFTER INSERT ON todos FOR EACH ROW EXECUTE FUNCTION shout()`,
    "INSERT INTO todos (id, owner, title) VALUES (-1, 'ada', 'one'), (-2, 'ada', 'two')",
    "UPDATE todos SET id = -3 - id",
    "ALTER TABLE todos DROP CONSTRAINT todos_pkey, ADD PRIMARY KEY (id)");
});

test("only the owner receives a row, and nobody can forge one", async (t) => {
  const [ada, bob] = await open(t);
  const intruder = bob.client.join("todos:ada");
  await eventually("the rejection", () => intruder.error?.reason === "not allowed for this user");
  assert.equal((await get("bob", "/todos/ada")).status, 403);
  await assert.rejects(ada.list.channel.send("todo", { id: "1" }), { reason: "push not allowed" });
});

test("a role without rights on the outbox writes, and cannot substitute its own types", async (t) => {
  await follow(await open(t),
    "CREATE ROLE writer; GRANT ALL ON todos, todos_id_seq TO writer",
    `BEGIN; SET LOCAL ROLE writer; CREATE DOMAIN pg_temp.text AS pg_catalog.text CHECK (false); DISCARD PLANS;
     INSERT INTO todos (owner, title) VALUES ('ada', 'one'), ('ada', 'two'); DELETE FROM todos WHERE title = 'one';
     DISCARD TEMP; COMMIT`);
});

test("a transaction that began first and commits last wins", async (t) => {
  const pages = await open(t);
  await follow(pages, "INSERT INTO todos (id, owner, title) VALUES (-1, 'ada', 'first'), (-2, 'ada', 'other')");
  const [early, late] = [await db.connect(), await db.connect()];
  await early.query("BEGIN; UPDATE todos SET title = 'early' WHERE id = -2");
  await late.query("BEGIN; UPDATE todos SET title = 'late' WHERE id = -1");
  const blocked = early.query("DELETE FROM todos WHERE id = -1; COMMIT");
  await eventually("the lock", () => count("pg_locks WHERE NOT granted"));
  reader.kill("SIGSTOP"); // so that one round finds both transactions
  await late.query("COMMIT");
  await blocked;
  reader.kill("SIGCONT");
  for (const connection of [early, late]) connection.release();
  await pages[0].agrees();
  assert.deepEqual(pages[0].lines, ["early"]);
});

test("concurrent transactions, reconnects and loads leave no deleted row", async (t) => {
  const pages = await open(t);
  let seed = 1;
  const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const statement = () => {
    const [id, owner] = [-random(8), ["'ada'", "'bob'", "NULL"][random(3)]];
    return [
      `INSERT INTO todos (id, owner, title) VALUES (${id}, ${owner}, '${seed}')
       ON CONFLICT (id) DO UPDATE SET title = '${seed}'`,
      `UPDATE todos SET owner = ${owner} WHERE id = ${id}`,
      `UPDATE todos SET id = ${-random(8)} WHERE id = ${id}`,
      `DELETE FROM todos WHERE id = ${id}`,
    ][random(4)];
  };
  const write = async () => {
    for (let i = 0; i < 10; i++) {
      const sql = `SET LOCAL deadlock_timeout = 10; ${statement()}; SELECT pg_sleep(0.00${random(9)}); ${statement()}`;
      await db.query(sql).catch((error) => assert.match(error.message, /deadlock|duplicate key/));
    }
  };
  for (let round = 0; round < 10; round++) {
    const writers = Array.from({ length: 6 }, write);
    pages[0].client.disconnect();
    await writers[0];
    pages[0].client.connect();
    const fresh = new Page(t, "bob");
    await Promise.all(writers);
    for (const page of [...pages, fresh]) await page.agrees();
    fresh.client.close();
  }
});

test("a bulk update reaches open pages, and one that was offline loads again and shows a failure", async (t) => {
  const [online, offline] = [new Page(t, "ada"), new Page(t, "ada")];
  await follow([online, offline], "INSERT INTO todos (owner, title) SELECT 'ada', n FROM generate_series(1, 400) n");
  offline.client.disconnect();
  await eventually("the notice", () => offline.lines.at(-1) === "(not connected)");
  await follow([online], "UPDATE todos SET title = 'done ' || title; DELETE FROM todos WHERE id % 2 = 0");
  offline.failing = true;
  offline.client.connect();
  await eventually("the failure", () => offline.lines.at(-1).includes("the load has failed"));
  offline.failing = false;
  await offline.agrees();
});

test("the largest row fits, and a larger one is set aside", async (t) => {
  const pages = await open(t);
  await follow(pages, "INSERT INTO todos (owner, title) VALUES ('ada', repeat(chr(1), 10000))");
  const large = "UPDATE todos SET title = repeat('x', 2000000)";
  await assert.rejects(db.query(large), /check constraint/);
  await db.query(`ALTER TABLE todos DROP CONSTRAINT todos_title_check; ${large}`);
  await published();
  assert.equal(await count("skein.skein_outbox WHERE failed_at IS NOT NULL"), 1);
  await follow(pages, "UPDATE todos SET title = 'short'");
});

test("supabase-js refetches after its join and after changes of its own rows", async (t) => {
  const trigger = schema.match(/FUNCTION.*END \$\$;/s)[0];
  const topic = "'realtime:todos:' || owner || '@private'";
  await db.query(`CREATE OR REPLACE ${trigger.replaceAll("'todos:' || owner", topic)}`);
  const [seen, errors] = [[], []];
  const users = { ada: (message) => seen.push(message?.payload ?? "joined"), bob: () => seen.push("bob") };
  for (const [sub, refetch] of Object.entries(users)) {
    const options = { accessToken: async () => sign({ sub }), realtime: { transport: WebSocket } };
    const live = createClient(fleet.edges[0].url, "key", options);
    t.after(() => live.removeAllChannels());
    await live.realtime.setAuth();
    evaluate(supabaseScript, { live, user: "ada", refetch, showError: (status) => errors.push(`${sub} ${status}`) });
  }
  await eventually("both replies", () => seen.length && errors.includes("bob CHANNEL_ERROR"));
  await db.query(`INSERT INTO todos VALUES (-1, 'bob', 'his', 'epoch'), (-2, 'ada', 'hers', 'epoch');
    UPDATE todos SET title = 'edited'; DELETE FROM todos`);
  await eventually("the changes", () => seen.length >= 4);
  const row = (title) => ({ id: "-2", title, created_at: 0 });
  assert.deepEqual(seen, ["joined", row("hers"), row("edited"), { id: "-2", deleted: true }]);
});
