// What a backend may publish reaches every kind of receiver, live and from the history.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { resume } from "../../../clients/js/index.js";
import { Client as Backend } from "../../../clients/node/index.js";
import { Client, Member, versions } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const phoenix = versions["1.8.16"];
const fleet = new Fleet({
  routers: 2, presence: 0, edges: 1, edge: ["--outbox-bytes", "64KiB"],
  config: 'namespaces: [{topics: "room:*", join: open, push: relay, history: {size: 1000, bytes: 32MiB}}, {topics: "*", join: open, push: relay}]',
});
let backend;
before(async () => {
  await fleet.start();
  backend = new Backend(fleet.routers.map(({ grpc }) => grpc));
});
after(async () => {
  backend.close();
  await fleet.stop();
});

const maximum = 8_000_000; // about what the Node client accepts
const payload = (bytes) => ({ a: "x".repeat(bytes - '{"a":""}'.length) });

/** join returns a function that checks what a WebSocket and a long-poll client have received. */
async function join(t, topic, since) {
  const all = await Promise.all([{}, { transport: phoenix.LongPoll }].map(async (options) => {
    const client = new Client(phoenix, fleet.edges[0].socket, options);
    t.after(() => client.close());
    const member = new Member(client.socket.channel(topic), ["e"]);
    resume(member.channel, { since });
    await member.join();
    return member;
  }));
  return async (sizes) => {
    for (const { seen, errors } of all) {
      await eventually("all messages", () => seen.length >= sizes.length || errors.length);
      assert.deepEqual([errors, seen.map(([, message]) => JSON.stringify(message).length)], [[], sizes]);
    }
  };
}

test("a large message arrives between others", async (t) => {
  const sizes = [10, 900_000, maximum, 10];
  const check = await join(t, "report");
  for (const bytes of sizes) await backend.publish("report", "e", payload(bytes));
  await check(sizes);
});

test("a replay can be far larger than the outbox", async (t) => {
  const sizes = [1_040_000, maximum, ...Array(300).fill(10_000)];
  const { cursor } = await backend.publish("room:1", "e", {});
  await backend.publishBatch(sizes.map((bytes) => ({ topic: "room:1", event: "e", payload: payload(bytes) })));
  await (await join(t, "room:1", cursor))(sizes);
});
