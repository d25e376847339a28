// Follows docs/go.md and examples/go-postgres with PostgreSQL and Chromium. tests/outbox runs this file.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import path from "node:path";
import { buffer } from "node:stream/consumers";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { Browser } from "../lib/browser.mjs";
import { host } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";
import { Reader, root } from "./go-reader.mjs";

const data = mkdtempSync(path.join(tmpdir(), "skein-go-"));
const reader = new Reader({ PGHOST: data, PGUSER: "postgres", DATABASE_URL: "", OTEL_BSP_SCHEDULE_DELAY: "100" });
const browser = await new Browser().start();
let postgres, ada, bob;
let failed = false;

const sql = (statement) => reader.run(`psql chat -Atc "${statement}"`);
const restartSkein = () => reader.restartSkein(reader.commands("createdb chat\n").trim().split("\n").at(-1));
const logIn = (user) => browser.page(`http://${host}:8000/login/${user}`);

async function startPostgres() {
  postgres = spawn(path.join(root, "examples/workspace/postgres"), [data], { stdio: "ignore" });
  await eventually("PostgreSQL", () => reader.run("sleep 0.2; pg_isready", root).catch(() => false));
}

async function stopPostgres(signal) {
  if (postgres.kill(signal)) await once(postgres, "exit");
}

async function shows(page, id, wanted) {
  const text = () => page.textContent(`#${id}`);
  await eventually(wanted, async () => (await text()) === wanted).catch(async () => assert.equal(await text(), wanted));
}

async function say(page, text) {
  await page.fill("input", text);
  await page.press("input", "Enter");
}

function connect(t, token) {
  const getToken = token && (() => token);
  const client = new SkeinClient(`ws://${host}:4000/socket`, { transport: WebSocket, getToken, onError() {} });
  t.after(() => client.close());
  client.connect();
  return client;
}

function step(name, body) {
  test(name, async (t) => {
    if (failed) return t.skip("an earlier step has failed");
    failed = true;
    await body(t);
    failed = false;
  });
}

after(async () => {
  if (failed) console.error(reader.output("skein"), reader.output("app"));
  await browser.stop();
  await reader.interrupt("skein");
  await reader.interrupt("app");
  await stopPostgres("SIGQUIT");
  rmSync(data, { recursive: true });
});

step("the project starts, and signs tokens", async () => {
  await startPostgres();
  await reader.createProject();
  await reader.restartSkein(reader.commands("createdb chat\n"));
  await reader.restartApp();

  assert.match(await reader.run(reader.commands("8000/token")), /^{"token":"eyJ/);
  assert.doesNotMatch(await reader.run(`curl -i -b user=ada http://${host}:8000/token`), /set-cookie/i);
});

step("a publish reaches the page", async () => {
  ada = await logIn("ada");
  await eventually("Ada has joined, and sees a wave", async () => {
    await reader.run(reader.commands("/wave/"));
    return (await ada.textContent("#notice")) === "Welcome";
  });
  await shows(ada, "inbox", "Waves from bob");
});

step("the inbox has a wave that it missed during a restart", async () => {
  await reader.interrupt("skein");
  await sql("INSERT INTO waves VALUES ('ada', 'eve')");
  await restartSkein();
  await shows(ada, "inbox", "Waves from bob,eve");
  assert.deepEqual(browser.complaints.filter((text) => text.includes("GapError")), []);
});

step("only members join", async () => {
  const eve = await logIn("eve");
  await shows(eve, "online", "not your room");
  await eve.close();

  bob = await logIn("bob");
  await shows(ada, "online", "Online: ada,bob");
});

const chat = [];
async function post(text) {
  chat.push(`bob: ${text}`);
  await say(bob, text);
}

step("messages are checked and stored, and a bug fails only its message", async () => {
  await shows(ada, "status", "current");
  await sql("ALTER TABLE messages ADD CHECK (text <> 'a bug')");
  await post("my password");

  for (const [text, reason] of [["", "invalid text"], ["@all", "moderators only"], ["a bug", "channel_crash"]]) {
    await say(bob, text);
    await shows(bob, "notice", reason);
  }

  await post("the next one");
  await shows(ada, "messages", chat.join("\n"));
  assert.match(reader.output("app"), /SQLSTATE 23514/);
});

// A lock would not do: PostgreSQL can stop its holder first, and the insert would then succeed.
async function stallInsertsUntilRestart() {
  const started = await sql("SELECT pg_postmaster_start_time()");
  await sql(`
    CREATE OR REPLACE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
    CREATE OR REPLACE TRIGGER stall BEFORE INSERT ON messages
    FOR EACH ROW WHEN (pg_postmaster_start_time() = '${started}') EXECUTE FUNCTION stall()`);
}

for (const [outage, signal, seconds, error] of [
  ["a stop", "SIGINT", 10, /SQLSTATE 57P01/],
  ["a crash", "SIGQUIT", 1, /unexpected EOF/],
]) {
  step(`every message arrives after ${outage} of PostgreSQL`, async () => {
    await stallInsertsUntilRestart();
    await post(`before ${outage}`);
    await eventually("the insert is under way", () => sql("SELECT 1 FROM pg_stat_activity WHERE wait_event='PgSleep'"));

    await stopPostgres(signal);
    for (let second = 0; second < seconds; second++) {
      await post(`second ${second} of ${outage}`);
      await sleep(1000);
    }

    await startPostgres();
    await shows(ada, "messages", chat.join("\n"));
    assert.equal(Number(await sql("SELECT count(*) FROM messages")), chat.length);
    assert.match(reader.output("app"), error);
  });
}

step("the query follows its table", async () => {
  await shows(ada, "members", "Members: ada,bob");
  await reader.run(reader.commands("INSERT INTO members"));
  await shows(ada, "members", "Members: ada,bob,eve");
});

step("a removed member loses the room, and can return", async () => {
  await shows(bob, "status", "current");
  const remove = reader.commands("-X DELETE");
  assert.equal(await reader.run(remove.replace("user=ada", "user=eve")), "forbidden\n");
  await reader.run(remove);
  await shows(bob, "online", "not your room");
  await shows(ada, "members", "Members: ada,eve");
  assert.equal(await reader.run(`curl -b user=bob http://${host}:8000/rooms/lobby/messages`), "forbidden\n");

  await sql("INSERT INTO members VALUES ('lobby', 'bob')");
  await post("back again");
  await shows(bob, "messages", chat.join("\n"));
  await shows(bob, "members", "Members: ada,bob,eve");
});

step("a banned user cannot return with the old token, or without one", async (t) => {
  await restartSkein();
  assert.doesNotMatch(reader.output("skein"), /namespace/);

  const tokenRequest = `curl -b user=eve http://${host}:8000/token`;
  const { token } = JSON.parse(await reader.run(tokenRequest));
  const kept = connect(t, token);
  const news = kept.join("news");
  await eventually("Eve has joined", () => news.state === "joined");

  const ban = reader.commands("/bans/");
  assert.equal(await reader.run(ban.replace("user=ada", "user=bob")), "forbidden\n");
  await reader.run(ban);
  await eventually("the old token is refused", () => kept.refusal === "no access");
  assert.equal(await reader.run(tokenRequest), "forbidden\n");

  const guest = connect(t);
  await eventually("a socket without a token is refused", () => guest.refusal === "no access");
});

step("a redaction reaches the pages and the history", async () => {
  await shows(ada, "status", "current");

  // The restart of the previous step has emptied the history.
  const quote = { topic: "room:lobby", event: "quote", payload: { text: "my password" } };
  await reader.run(`curl http://${host}:5002/v1/publish -d '${JSON.stringify(quote)}'`);

  const redact = reader.commands("/redact");
  assert.match(await reader.run(redact.replace("user=ada", "user=eve")), /^forbidden.*my password/s);

  const [, history] = (await reader.run(redact)).split("\n");
  assert.deepEqual(JSON.parse(history).messages.map(({ payload }) => payload.text), ["(redacted)"]);
  await shows(ada, "messages", chat.with(0, "bob: (redacted)").join("\n"));
});

step("one trace leads through the app", async (t) => {
  let exported = "";
  const collector = createServer(async (request, response) => {
    const body = await buffer(request);
    exported += body.toString("hex");
    response.setHeader("Content-Type", "application/x-protobuf").end();
  }).listen(4318, host);
  t.after(() => collector.close());

  // In protobuf, a span begins with the ids of its trace, itself and any parent, and its name.
  const tracesOf = (name) => {
    const span = RegExp(`0a10(.{32})1208.{16}(?:2208.{16})?2a..${Buffer.from(name).toString("hex")}`, "g");
    return [...exported.matchAll(span)].map(([, trace]) => trace);
  };

  await reader.restartSkein(reader.commands("--trace-ratio"));
  await reader.restartApp(reader.commands("OTEL_SERVICE_NAME"));
  await post("traced");

  const isComplete = (trace) => ["edge push", "edge deliver"].every((name) => tracesOf(name).includes(trace));
  await eventually("the trace", () => tracesOf("say").some(isComplete));
});

step("the app's test passes", async () => {
  assert.match(await reader.run(reader.commands("createdb chat_test")), /^ok\s+chat/m);
  assert.deepEqual(browser.complaints.filter((text) => text.startsWith("exception")), []);
});

step("the client's examples can be pasted", async () => {
  const output = await reader.run(`mkdir pasted && cd pasted
    sed 's/^package .*/package main/; s/127.0.0.1/${host}/' ../third_party/skein/client/example_test.go >main.go
    echo "func main() { $(grep -o 'Example.*()' main.go) }" >>main.go
    go run .`);
  assert.match(output, /^ordered by .*1 of 2 messages .*room:lobby message {"text":"hello"}.*closed: <nil>/s);
});
