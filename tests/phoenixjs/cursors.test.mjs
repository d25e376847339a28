// The configuration and the script of docs/live-cursors.md, and backends that name their keys.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import * as phoenix from "phoenix";
import { Client as Backend } from "../../clients/node/index.js";
import { Client } from "./client.mjs";
import { Fleet, addresses } from "./fleet.mjs";
import { eventually } from "./wait.mjs";

const page = readFileSync(new URL("../../docs/live-cursors.md", import.meta.url), "utf8");
const [http] = await addresses(1);
const fleet = new Fleet({ routers: 1, config: `${page.match(/```yaml\n(.*?)```/s)[1]}http: ${http}\n` });
before(() => fleet.start());
after(() => fleet.stop());

function connect(t, edge) {
  const client = new Client(phoenix, fleet.edges[edge].socket);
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
  assert.deepEqual(drawn, [[1, null, 10, 20]]);
});

test("a reader that pauses stays connected, and receives the last value of each key", async (t) => {
  const backend = new Backend([fleet.routers[0].grpc]);
  t.after(() => backend.close());
  const client = connect(t, 0);
  const { seen } = await client.join("board:2", ["progress"]);
  await client.raw("phoenix", "heartbeat", {}); // the edge has the first pong
  client.socket.conn.pause();
  const padding = ".".repeat(5000);
  for (let n = 1; n <= 30; n++) {
    const messages = Array.from({ length: 30 }, (_, job) => ({ topic: "board:2", event: "progress", payload: { job, n, padding }, latestKey: `${job}` }));
    await backend.publishBatch(messages);
  }
  const response = await post({ topic: "board:2", event: "progress", payload: { job: 0, n: 31 }, latest_key: 0 });
  assert.ok(response.ok && !(await response.json()).cursor);
  client.socket.conn.resume();
  const latest = () => Object.fromEntries(seen.map(([, { job, n }]) => [job, n]));
  await eventually("the last values", () => Object.values(latest()).reduce((sum, n) => sum + n, 0) === 30 * 30 + 1);
  assert.deepEqual(client.closes, []);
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
