// realtime-js of Supabase, with a namespace that supports its protocol: the broadcast and
// presence features that need no Supabase server.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { RealtimeClient } from "@supabase/realtime-js";
import WebSocket from "ws";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually, within } from "../lib/wait.mjs";

const fleet = new Fleet({
  routers: 1,
  config: `
connect: open
token_secrets: ${keyFile}
namespaces:
  - topics: "realtime:*"
    dialect: supabase
    join: open
    push: relay_others
    history: {size: 10}
`,
});
const clients = [];
before(() => fleet.start());
after(async () => {
  await Promise.all(clients.map((client) => client.disconnect()));
  await fleet.stop();
});

function connect(edge, options) {
  const client = new RealtimeClient(fleet.edges[edge].socket, { params: { apikey: "any" }, transport: WebSocket, ...options });
  clients.push(client);
  return client;
}

/** subscribe joins a channel whose broadcasts of one event go to seen. */
async function subscribe(client, name, config = {}, prepare = () => {}) {
  const channel = client.channel(name, { config });
  channel.seen = [];
  channel.on("broadcast", { event: "cursor" }, ({ payload }) => channel.seen.push(payload));
  prepare(channel);
  await within(`${name} is subscribed`, new Promise((resolve, reject) => {
    channel.subscribe((status, error) => (status === "SUBSCRIBED" ? resolve() : reject(error ?? new Error(status))));
  }));
  return channel;
}

for (const vsn of ["1.0.0", "2.0.0"]) {
  test(`vsn ${vsn}: broadcasts reach other clients, and the sender only with the option self`, async () => {
    const name = `broadcast ${vsn}`;
    const ada = await subscribe(connect(0, { vsn }), name, { broadcast: { ack: true } });
    const bob = await subscribe(connect(1, { vsn }), name, { broadcast: { ack: true, self: true } });
    assert.equal(await ada.send({ type: "broadcast", event: "cursor", payload: { x: 1 } }), "ok");
    assert.equal(await bob.send({ type: "broadcast", event: "cursor", payload: { x: 2 } }), "ok");
    await eventually("both clients received the messages", () => ada.seen.length >= 1 && bob.seen.length >= 2);
    assert.deepEqual([ada.seen, bob.seen], [[{ x: 2 }], [{ x: 1 }, { x: 2 }]]);
  });

  test(`vsn ${vsn}: track and untrack change the presence list`, async () => {
    const name = `presence ${vsn}`;
    const watch = (channel) => {
      channel.news = [];
      channel.on("presence", { event: "join" }, ({ key }) => channel.news.push(`+${key}`));
      channel.on("presence", { event: "leave" }, ({ key }) => channel.news.push(`-${key}`));
      channel.on("presence", { event: "sync" }, () => {});
    };
    const ada = await subscribe(connect(0, { vsn }), name, { presence: { key: "ada" } }, watch);
    const bob = await subscribe(connect(1, { vsn }), name, { presence: { key: "bob" } }, watch);
    assert.equal(await ada.track({ mood: "curious" }), "ok");
    assert.equal(await bob.track({ mood: "calm" }), "ok");
    for (const channel of [ada, bob]) {
      await eventually("the list has two users", () => Object.keys(channel.presenceState()).sort().join() === "ada,bob");
    }
    assert.equal(bob.presenceState().ada[0].mood, "curious");
    assert.equal(await ada.untrack(), "ok");
    await eventually("the list has one user", () => Object.keys(bob.presenceState()).join() === "bob");
    await eventually("bob received the leave event", () => bob.news.includes("-ada"));
  });
}

for (const vsn of ["1.0.0", "2.0.0"]) {
  test(`vsn ${vsn}: the option replay sends earlier broadcasts`, async () => {
    const name = `replay ${vsn}`;
    const member = async (edge) => {
      const client = connect(edge, { vsn });
      await client.setAuth(sign({ topics: [`realtime:${name}`] }));
      return client;
    };
    const ada = await subscribe(await member(0), name, { private: true, broadcast: { ack: true } });
    const send = (x) => ada.send({ type: "broadcast", event: "cursor", payload: { x } });
    for (const x of [1, 2, 3]) assert.equal(await send(x), "ok");
    const join = async (replay) => {
      const received = [];
      await subscribe(await member(1), name, { private: true, broadcast: { replay } }, (channel) =>
        channel.on("broadcast", { event: "cursor" }, ({ payload, meta }) => received.push([payload.x, meta?.replayed ?? false, meta?.id])));
      return received;
    };
    const latest = await join({ since: Date.now() - 60_000, limit: 2 });
    const none = await join({ since: Date.now() + 60_000 });
    assert.equal(await send(4), "ok");
    await eventually("the new broadcast arrived", () => latest.length >= 3 && none.length >= 1);
    assert.deepEqual(latest.map(([x, replayed]) => [x, replayed]), [[2, true], [3, true], [4, false]]);
    assert.match(latest[0][2], /^s:/);
    assert.deepEqual(none.map(([x]) => x), [4]);
  });
}

test("after unsubscribe, a channel receives no messages", async () => {
  const client = connect(0);
  const ada = await subscribe(client, "leave");
  const bob = await subscribe(connect(1), "leave", { broadcast: { ack: true } });
  assert.equal(await client.removeChannel(ada), "ok");
  assert.equal(await bob.send({ type: "broadcast", event: "cursor", payload: {} }), "ok");
  assert.deepEqual(ada.seen, []);
});
