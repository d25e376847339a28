// Runs the blocks and the statements of docs/live-tables.md, and the recipes of other pages that continue it, with
// PostgreSQL, Flask, TanStack Query and supabase-js. The judge runs its tracker in browsers. tests/outbox runs this
// file.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, test } from "node:test";
import { createClient } from "@supabase/supabase-js";
import { QueryClient, QueryObserver } from "@tanstack/query-core";
import { Window } from "happy-dom";
import pg from "pg";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { blocks, evaluate } from "../lib/blocks.mjs";
import { Fleet, addresses, binaries, run } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { tutorialPython } from "../lib/python.mjs";
import { eventually } from "../lib/wait.mjs";

/** @type {(page: string) => string} */
const read = (page) => readFileSync(new URL(`../../../docs/${page}`, import.meta.url), "utf8");

const [text, recipes] = [read("live-tables.md"), read("query-recipes.md")];
const [[rules], [schema], [claim, routes, announce], [script]] =
  ["yaml", "sql", "python", "js"].map((language) => blocks("docs/live-tables.md", language));
const [names] = blocks("docs/query-recipes.md", "sql");
const tanStackScript = blocks("docs/react.md", "js").find((code) => code.includes("queryClient"));
const supabaseScript = blocks("docs/supabase.md", "js").find((code) => code.includes("refetch"));
const [, supabaseNamespace, supabaseTopic] =
  read("supabase.md").match(/namespace `(realtime.*?)`, and pass the topic `(.*?)`/);
const yaml = rules.replace("topics: users", recipes.match(/`(topics: \[users.*?)`/)[1]);
const config = `
supabase: true
connect: open
token_secrets: ${keyFile}
api_keys: []
${yaml}  - {topics: ["user:{sub}", "${supabaseNamespace}"], push: deny}`;
const fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config, http: true });
const folder = mkdtempSync(path.join(tmpdir(), "skein-tables-"));
const database = `postgres:///postgres?user=postgres&host=${folder}`;
const db = new pg.Pool({ host: folder, user: "postgres" });
const [backend, admin] = await addresses(2);

// A header replaces the login of the guide.
const flask = () => `
import os
from flask import Flask, abort, request
from skein_mesh import Client, SkeinError
app = Flask(__name__)
def current_user():
    return request.headers.get("user") or abort(401)
skein = Client("http://${fleet.routers[0].http}")
@app.get("/claims")
def token():
    user = current_user()
    claims = {"sub": user}
${claim}    return claims
${routes}${announce}
@app.get("/my-projects")
def my_projects():
    rows = select("SELECT name FROM projects JOIN members ON project_id = id WHERE user_id = %s", current_user())
    return {"names": sorted(row["name"] for row in rows)}
@app.get("/announce/<topic>")
def announce_one(topic):
    announce(topic)
    return {}
app.run(*"${backend}".split(":"))`;

const children = [];
function start(program, args, env = {}) {
  children.unshift(spawn(program, args, { stdio: "ignore", env: { PATH: process.env.PATH, ...env } }));
}

before(async () => {
  chmodSync(folder, 0o755);
  start(path.join(import.meta.dirname, "../../../examples/workspace/postgres"), [folder]);
  await fleet.start();
  start(tutorialPython(), ["-c", flask()], { DATABASE_URL: database, PYTHONPATH: process.env.PYTHONPATH });
  await eventually("PostgreSQL", () => db.query("SELECT 1").catch(() => false));
  await eventually("Flask", () => fetch(`http://${backend}`).catch(() => false));
  const outbox = ["--database", `${database}&schema=skein`];
  assert.match(await run("skein", ["outbox", "migrate", ...outbox]), /the trigger function is skein\.changed\(\)/);
  await db.query(schema);
  start(path.join(binaries, "skein"), ["outbox", ...outbox, "--router", fleet.routers[0].grpc, "--admin", admin]);
});

after(async () => {
  await db.end();
  for (const child of children) if (child.kill("SIGINT")) await once(child, "exit");
  await fleet.stop();
  rmSync(folder, { recursive: true });
});

const get = async (user, route) => (await fetch(`http://${backend}${route}`, { headers: { user } })).json();
const tokenOf = async (user) => sign(await get(user, "/claims"));

/** connect returns a client whose queries do not refresh unless the test says so, so that only messages count. */
function connect(t, user, refresh = Infinity) {
  const options = { transport: WebSocket, getToken: () => tokenOf(user), onError() {} };
  const client = new SkeinClient(fleet.edges[0].socket, options);
  client.connect();
  t.after(() => client.close());
  const absolute = (load) => (typeof load === "string" ? `http://${backend}${load}` : load);
  return { query: (topics, { load }) => client.query(topics, { load: absolute(load), refresh, headers: { user } }) };
}

/** open runs the script of the manual, and returns a function that waits for some of its lines. */
function open(t, user, refresh) {
  const { document } = new Window();
  evaluate(script, { client: connect(t, user, refresh), user, document });
  const lines = () => [...document.querySelectorAll("li")].map(({ textContent }) => textContent);
  return (...wanted) => eventually("the lines", () => wanted.every((part) => lines().some((l) => l.includes(part))))
    .catch(() => assert.deepEqual(lines(), wanted));
}

test("each statement of the page has the result that it names", async (t) => {
  const [announced, refreshed] = [open(t, "ada"), open(t, "ada", 1000)];
  await announced("Website: 1 open", "Draw a logo: open, Ada", "My tasks: 1");
  const steps = [...text.matchAll(/^\| `([A-Z].*?)` \| (.*) \|$/gm)];
  assert.equal(steps.length, 5);
  for (const [, statement, result] of steps) {
    await db.query(statement);
    const shows = result.includes("within about a minute") ? refreshed : announced;
    await shows(...Array.from(result.matchAll(/"(.*?)"/g), ([, line]) => line));
  }
});

test("a new member's page joins and follows without a call", async (t) => {
  const shows = open(t, "ada");
  await shows("not allowed for this user");
  await db.query("INSERT INTO members VALUES (1, 'ada')");
  await shows("Website: 0 open");
  await db.query("UPDATE projects SET name = 'Blog' WHERE id = 1");
  await shows("Blog: 0 open");
});

test("the list of a user's projects follows their memberships and the names", async (t) => {
  await db.query(names);
  const [, call] = recipes.match(/``(client\.query.*?)``/);
  const { query } = evaluate(`const query = ${call}`, { client: connect(t, "ada"), user: "ada" }, "query");
  for (const [statement, wanted] of [
    ["SELECT 1", "Blog"],
    ["INSERT INTO members VALUES (2, 'ada')", "Blog,Shop"],
    ["UPDATE projects SET name = 'Store' WHERE id = 2", "Blog,Store"],
    ["DELETE FROM members WHERE project_id = 2 AND user_id = 'ada'", "Blog"],
  ]) {
    await db.query(statement);
    await eventually(wanted, () => query.status === "current" && query.data.names.join() === wanted);
  }
});

test("an app announces a change that no trigger has published", async (t) => {
  const shows = open(t, "bob");
  await shows(" open", "My tasks", "This task is gone");
  await db.query("SET LOCAL session_replication_role = replica; UPDATE projects SET name = 'Wiki' WHERE id = 1");
  await get("bob", "/announce/project:1");
  await shows("Wiki: 0 open");
});

test("TanStack Query refetches after a change, also during its first request, and reports a failure", async (t) => {
  const queryClient = new QueryClient({ defaultOptions: { queries: { retry: false, gcTime: Infinity } } });
  let respond = () => new Promise(() => {});
  const observer = new QueryObserver(queryClient, { queryKey: ["project", 1], queryFn: () => respond() });
  t.after(observer.subscribe(() => {}));
  respond = () => get("bob", "/projects/1");
  const { live } = evaluate(tanStackScript, { client: connect(t, "bob"), queryClient }, "live");
  await eventually("the first result", () => live.status === "current" && observer.getCurrentResult().data);
  await db.query("UPDATE projects SET name = 'Forum' WHERE id = 1");
  await eventually("the new name", () => observer.getCurrentResult().data.name === "Forum");
  respond = () => Promise.reject(new Error("the route has failed"));
  await db.query("UPDATE users SET name = 'Robert' WHERE id = 'bob'");
  await eventually("the failure", () => live.status === "stale");
});

test("supabase-js refetches after its join and after a change, and admits only members", async (t) => {
  await db.query(`CREATE TRIGGER supabase AFTER INSERT ON tasks
    FOR EACH ROW EXECUTE FUNCTION skein.changed(${supabaseTopic})`);
  const seen = [];
  for (const user of ["bob", "cy"]) {
    const options = { accessToken: () => tokenOf(user), realtime: { transport: WebSocket } };
    const live = createClient(fleet.edges[0].url, "key", options);
    t.after(() => live.removeAllChannels());
    await live.realtime.setAuth();
    const refetch = (message) => seen.push(`${user} ${message?.event ?? "joined"}`);
    const showError = (status) => seen.push(`${user} ${status}`);
    evaluate(supabaseScript, { live, refetch, showError, setInterval() {} });
  }
  await eventually("both replies", () => seen.includes("bob joined") && seen.includes("cy CHANNEL_ERROR"));
  await db.query("INSERT INTO tasks (project_id, title) VALUES (1, 'one')");
  await eventually("the change", () => seen.includes("bob changed"));
  assert.ok(!seen.includes("cy changed"));
});
