// Input that parsers read differently, and uploads that end early, with real processes.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, test } from "node:test";
import { RealtimeClient } from "@supabase/realtime-js";
import WebSocket from "ws";
import { Client, newest } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const secret = "a secret that only this test uses, 0123456789";
const folder = mkdtempSync(path.join(tmpdir(), "skein-input-"));
writeFileSync(path.join(folder, "secret"), secret);
const fleet = new Fleet({
  routers: 1,
  edges: 1,
  http: true,
  config: `
supabase: true
api_keys: []
connect: open
token_secrets: ${path.join(folder, "secret")}
namespaces:
  - {topics: "realtime:*", join: open, push: relay}
  - {topics: "room:*", join: open, push: relay, history: {size: 10}, replay: 10}
  - {topics: "team:{teams}", push: relay, presence: {key: claims.name}}
`,
});
before(() => fleet.start());
after(async () => {
  await fleet.stop();
  rmSync(folder, { recursive: true });
});

function open(t) {
  const client = new Client(newest, fleet.edges[0].socket);
  t.after(() => client.close());
  return client;
}

const halfEmoji = "Rocket team 🚀".slice(0, 13);

test("half an emoji in a claim counts as U+FFFD", async (t) => {
  const claims = { sub: "ada", name: halfEmoji, teams: [halfEmoji, "red"], exp: Math.floor(Date.now() / 1000) + 3600 };
  const text = [{ alg: "HS256" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  const token = `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
  const member = await open(t).join("team:red", ["presence_state", "presence_diff"], { token });
  const users = () => member.seen.flatMap(([event, payload]) => Object.keys(event === "presence_diff" ? payload.joins : payload));
  await eventually("the user is listed", () => users().length > 0);
  assert.equal(users()[0], "Rocket team \ufffd");
});

test("clients receive all JSON that the API accepts, live and from the history", async (t) => {
  const payload = `{"a":${JSON.stringify(halfEmoji)},"b":1e999,"c":${"[".repeat(600)}${"]".repeat(600)},"d":1,"d":2}`;
  const live = await open(t).join("room:json", ["e"]);
  const response = await fetch(`http://${fleet.routers[0].http}/v1/publish`, { method: "POST", body: `{"topic":"room:json","event":"e","payload":${payload}}` });
  assert.equal(response.status, 200);
  for (const member of [live, await open(t).join("room:json", ["e"])]) {
    const [[, { a, b, c, d }]] = await member.sees(1);
    assert.deepEqual([a, b, JSON.stringify(c).length, d], [halfEmoji, Infinity, 1200, 2]);
  }
});

// upload sends a POST without its last bytes, ends the connection, and waits until the edge has closed it.
async function upload(target, body, { chunked, missing }) {
  const { hostname, port } = new URL(fleet.edges[0].url);
  const framing = chunked ? `Transfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n` : `Content-Length: ${body.length}\r\n\r\n${body}`;
  const request = `POST ${target} HTTP/1.1\r\nHost: ${hostname}\r\napikey: any\r\nContent-Type: application/octet-stream\r\n${framing}`;
  await once(connect(Number(port), hostname).end(request.slice(0, request.length - missing)).resume(), "close");
}

const cuts = [{ missing: 4000 }, { chunked: true, missing: 4007 }, { chunked: true, missing: 5 }];

test("an interrupted Supabase broadcast is not published", async (t) => {
  const client = new RealtimeClient(`ws://${fleet.edges[0].host}/realtime/v1`, { transport: WebSocket, params: { apikey: "any" } });
  t.after(() => client.disconnect());
  const files = [];
  const channel = client.channel("files").on("broadcast", { event: "file" }, ({ payload }) => files.push(Buffer.from(payload))).subscribe();
  await eventually("the channel is joined", () => channel.state === "joined");
  const target = "/realtime/v1/api/broadcast/files/events/file";
  for (const cut of cuts) await upload(target, "x".repeat(60_000), cut);
  await upload(target, "y".repeat(60_000), { missing: 0 });
  await eventually("a broadcast arrived", () => files.length > 0);
  assert.ok(files[0].equals(Buffer.alloc(60_000, "y")));
});

test("an interrupted long-poll push is not published", async (t) => {
  const member = await open(t).join("room:files", ["file"]);
  const { token } = await (await fetch(`${fleet.edges[0].url}/socket/longpoll?vsn=2.0.0`)).json();
  const target = `/socket/longpoll?token=${token}`;
  await upload(target, `["1","1","room:files","phx_join",{}]`, { missing: 0 });
  const push = (content) => Buffer.from(`\x00\x01\x01\x0a\x0412room:filesfile${content.repeat(60_000)}`).toString("base64");
  for (const cut of cuts) await upload(target, push("x"), cut);
  await upload(target, push("y"), { missing: 0 });
  const [[, payload]] = await member.sees(1);
  assert.ok(Buffer.from(payload).equals(Buffer.alloc(60_000, "y")));
});
