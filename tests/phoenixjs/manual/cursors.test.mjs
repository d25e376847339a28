// The configuration and the script of docs/live-cursors.md, and backends that name their keys.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:http";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import * as phoenix from "phoenix";
import { Client as Backend } from "../../../clients/node/index.js";
import { Client } from "../lib/client.mjs";
import { Fleet, addresses } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const page = readFileSync(new URL("../../../docs/live-cursors.md", import.meta.url), "utf8");
const [http] = await addresses(1);
const rules = page.match(/```yaml\n(.*?)```/s)[1].replace("token.key", keyFile);
const fleet = new Fleet({ routers: 1, config: `${rules}http: ${http}\napi_keys: []\nsse: true\n` });
before(() => fleet.start());
after(() => fleet.stop());

const token = sign({ sub: "ada", boards: [1, 2, 4] });

function connect(t, edge) {
  const client = new Client(phoenix, fleet.edges[edge].socket, { params: { token } });
  t.after(() => client.close());
  return client;
}

const post = (body) => fetch(`http://${http}/v1/publish`, { method: "POST", body: JSON.stringify(body) });

test("two pages share a cursor", async (t) => {
  const drawn = [];
  const script = Function("socket", "draw", `${page.match(/```js\n(.*?)```/s)[1]}; return { channel, move }`);
  const pages = [0, 1].map((edge) => script(connect(t, edge).socket, (...args) => drawn.push([edge, ...args])));
  await eventually("the joins", () => pages.every(({ channel }) => channel.isJoined()));
  pages[0].move(10, 20);
  await eventually("the cursor", () => drawn.length);
  assert.deepEqual(drawn, [[1, "ada", 10, 20]]);
});

test("a user reaches only their own boards, and sends only cursors", async (t) => {
  const client = connect(t, 0);
  await assert.rejects(client.join("board:9"), { response: { reason: "not allowed for this user" } });

  const member = await client.join("board:1");
  await assert.rejects(member.push("progress", {}), { response: { reason: "event not allowed" } });
});

/** progress publishes 9 MB in 30 steps of 30 jobs, and then one more step of job 0 over HTTP. */
async function progress(t, topic) {
  const backend = new Backend([fleet.routers[0].grpc]);
  t.after(() => backend.close());
  const padding = ".".repeat(10_000);
  for (let n = 1; n <= 30; n++) {
    await backend.publishBatch(Array.from({ length: 30 }, (_, job) => ({ topic, event: "progress", payload: { job, n, padding }, latestKey: `${job}` })));
  }
  const response = await post({ topic, event: "progress", payload: { job: 0, n: 31 }, latest_key: 0 });
  assert.ok(response.ok && !(await response.json()).cursor);
}

/** complete reports whether payloads end with the last step of each job. */
const complete = (payloads) => [...new Map(payloads.map(({ job, n }) => [job, n])).values()].reduce((sum, n) => sum + n, 0) === 30 * 30 + 1;

test("a socket that pauses stays open, and receives the last value of each key", async (t) => {
  const client = connect(t, 0);
  const { seen } = await client.join("board:2", ["progress"]);
  await client.raw("phoenix", "heartbeat", {}); // the edge has the first pong
  client.socket.conn.pause();
  await progress(t, "board:2");
  client.socket.conn.resume();
  await eventually("the last values", () => complete(seen.map(([, payload]) => payload)));
  assert.deepEqual(client.closes, []);
});

test("so does a stream of server-sent events, without pings", async (t) => {
  const [response] = await once(get(`http://${fleet.edges[0].host}/socket/sse?topic=board:4&token=${token}`), "response");
  t.after(() => response.destroy());
  await progress(t, "board:4");
  const payloads = [];
  for await (const line of createInterface(response)) {
    assert.match(line, /^($|:|(event|data|id|retry): )/);
    if (line.includes('"event":"progress"')) payloads.push(JSON.parse(line.slice("data: ".length)).payload);
    if (complete(payloads)) return;
  }
  assert.fail("the stream has ended");
});

test("a value cannot have a long key or an idempotency key", async () => {
  for (const [options, error] of [
    [{ latest_key: "k".repeat(256) }, /latest_key: must be at most 255 bytes/],
    [{ idempotency_key: "k" }, /skips the history/],
  ]) {
    const response = await post({ topic: "board:3", event: "cursor", ...options });
    assert.equal(response.status, 400);
    assert.match(await response.text(), error);
  }
});
