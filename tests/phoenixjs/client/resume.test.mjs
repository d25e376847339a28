// Channels that resume after a reconnect, with clients/js and phoenix.js.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import XMLHttpRequest from "xhr2";
import { backoff, resume } from "../../../clients/js/index.js";
import { Client, Member, versions } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({
  routers: 2,
  config: `
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 1000}}
  - {topics: "short:*", join: open, push: relay, history: {size: 3}}
  - {topics: "others:*", join: open, history: {size: 10}, push: relay_others}
  - {topics: "latest:*", join: open, push: relay, history: {size: 10}, replay: 1}
  - {topics: "none:*", join: open, push: relay}
`,
});
const clients = [];
let bob;

before(async () => {
  globalThis.XMLHttpRequest = XMLHttpRequest; // for the long-poll of version 1.7
  await fleet.start();
  bob = connect(versions["1.8.16"], 1);
});
after(async () => {
  clients.forEach((client) => client.close());
  await fleet.stop();
});

function connect(phoenix, edge, options) {
  const client = new Client(phoenix, fleet.edges[edge].socket, { reconnectAfterMs: () => 50, rejoinAfterMs: () => 50, ...options });
  clients.push(client);
  return client;
}

/** follow joins a topic with resume. gaps counts the calls of onGap. */
async function follow(client, topic, events, { params, ...options } = {}) {
  const member = new Member(client.socket.channel(topic, params), events);
  member.gaps = 0;
  member.resumption = resume(member.channel, { onGap: () => member.gaps++, ...options });
  await member.join();
  return member;
}

/** offline runs f while the edge of all clients except bob is stopped. */
async function offline(f) {
  await fleet.edges[0].stop();
  await f();
  await fleet.edges[0].start();
}

const numbers = (member) => member.seen.map(([, { n }]) => n);
const range = (from, to) => Array.from({ length: to - from + 1 }, (_, i) => from + i);

test("all versions and transports receive what they missed, in order and once", async () => {
  const all = [];
  for (const [version, phoenix] of Object.entries(versions)) {
    for (const transport of ["WebSocket", "LongPoll"]) {
      const topic = `room:${version}:${transport}`;
      const client = connect(phoenix, 0, transport === "LongPoll" ? { transport: phoenix.LongPoll } : {});
      let joins = 0;
      const alice = await follow(client, topic, ["count"], { params: () => ({ join: ++joins }) });
      // The application can use this function of phoenix.js, too.
      alice.channel.onMessage = (event, payload) => (event === "count" ? { n: payload.n, hooked: true } : payload);
      all.push({ topic, alice, sender: await bob.join(topic), joins: () => joins });
    }
  }
  const send = (from, to) => Promise.all(all.map(({ sender }) => Promise.all(range(from, to).map((n) => sender.push("count", { n })))));
  await send(1, 3);
  await Promise.all(all.map(({ alice }) => alice.sees(3)));
  await offline(() => send(4, 200));
  await Promise.all(all.map(({ alice }) => alice.sees(200)));
  await send(201, 203);
  for (const { topic, alice, joins } of all) {
    await alice.sees(203);
    assert.deepEqual(numbers(alice), range(1, 203), topic);
    assert.ok(alice.seen.every(([, { hooked }]) => hooked), topic);
    assert.equal(alice.gaps, 0, topic);
    assert.ok(joins() >= 2, topic);
  }
});

test("binary messages resume, and a text event has their position", async () => {
  const alice = await follow(connect(versions["1.8.16"], 0), "room:binary", ["blob", "skein:cursor"]);
  const sender = await bob.join("room:binary");
  const bytes = (n) => Uint8Array.of(n, 0, 255).buffer;
  const before = alice.resumption.cursor;
  await sender.push("blob", bytes(1));
  await eventually("the cursor moved", () => alice.resumption.cursor !== before);
  assert.deepEqual(alice.seen[1], ["skein:cursor", { cursor: alice.resumption.cursor }]);
  await offline(() => sender.push("blob", bytes(2)));
  await eventually("the missed message", () => alice.seen.filter(([event]) => event === "blob").length === 2);
  await sender.push("blob", bytes(3));
  await eventually("the next message", () => alice.seen.filter(([event]) => event === "blob").length >= 3);
  assert.deepEqual(alice.seen.filter(([event]) => event === "blob").map(([, payload]) => new Uint8Array(payload)[0]), [1, 2, 3]);
  assert.equal(alice.gaps, 0);
});

test("a client does not receive its own messages after a reconnect if others get them only", async () => {
  const alice = await follow(connect(versions["1.8.16"], 0), "others:1", ["e"]);
  const sender = await bob.join("others:1", ["e"]);
  const before = alice.resumption.cursor;
  await alice.push("e", { n: 1 });
  await eventually("the cursor moved", () => alice.resumption.cursor !== before);
  await offline(() => sender.push("e", { n: 2 }));
  await alice.sees(1);
  assert.deepEqual(numbers(alice), [2]);
  assert.deepEqual(numbers(sender), [1]);
});

test("a client learns that messages are lost", async () => {
  const client = connect(versions["1.8.16"], 0);
  const [short, none] = [await follow(client, "short:1", ["e"]), await follow(client, "none:1", ["e"])];
  const senders = [await bob.join("short:1"), await bob.join("none:1")];
  await senders[0].push("e", { n: 0 });
  await short.sees(1);
  await offline(async () => {
    for (const n of range(1, 4)) for (const sender of senders) await sender.push("e", { n });
  });
  await eventually("both know it", () => short.gaps === 1 && none.gaps === 1);
  for (const sender of senders) await sender.push("e", { n: 5 });
  await short.sees(2);
  await none.sees(1);
  assert.deepEqual(numbers(short), [0, 5]);
  assert.deepEqual(numbers(none), [5]);
  assert.equal(none.resumption.cursor, null);
  await offline(() => senders[0].push("e", { n: 6 }));
  await short.sees(3);
  assert.deepEqual(numbers(short), [0, 5, 6]);
  assert.equal(short.gaps, 1);
});

test("a new page continues at a stored cursor", async () => {
  const first = connect(versions["1.8.16"], 0);
  const old = await follow(first, "room:page", ["e"]);
  const sender = await bob.join("room:page");
  await sender.push("e", { n: 1 });
  await old.sees(1);
  first.close();
  await sender.push("e", { n: 2 });
  const page = await follow(connect(versions["1.8.16"], 1), "room:page", ["e"], { since: old.resumption.cursor });
  await page.sees(1);
  assert.deepEqual(numbers(page), [2]);
  const wrong = await follow(connect(versions["1.8.16"], 1), "room:page", ["e"], { since: "s:1:1" });
  assert.equal(wrong.gaps, 1);
});

test("clients without resume receive the latest message with replay: 1", async () => {
  const sender = await bob.join("latest:1");
  for (const n of range(1, 3)) await sender.push("e", { n });
  for (const [version, phoenix] of Object.entries(versions)) {
    const client = connect(phoenix, 0);
    const refs = [];
    client.socket.onMessage(({ event, ref }) => event === "e" && refs.push(ref));
    const alice = await client.join("latest:1", ["e"]);
    await alice.sees(1);
    assert.deepEqual(numbers(alice), [3], version);
    assert.deepEqual(refs, [null], version);
  }
});

/** tamper replaces each frame that a client receives by the list that change returns. */
function tamper({ socket }, change) {
  const { decode } = socket;
  socket.decode = (data, deliver) => decode(data, (frame) => change(frame).forEach(deliver));
}

for (const [version, phoenix] of Object.entries(versions)) {
  test(`${version} repairs a skipped offset, drops a repeated one, and loads once`, async () => {
    const [client, topic] = [connect(phoenix, 0), `room:offsets:${version}`];
    let loads = 0;
    const alice = await follow(client, topic, ["e"], { onLoad: () => loads++ });
    tamper(client, (frame) => (frame.event !== "e" ? [frame] : frame.payload.n === 2 && alice.joins === 1 ? [] : [frame, frame]));
    const sender = await bob.join(topic);
    for (const n of range(1, 4)) await sender.push("e", { n });
    await alice.sees(4);
    assert.deepEqual([numbers(alice), alice.joins, loads], [range(1, 4), 2, 1]);
  });

  test(`${version} ignores the messages of a join that timed out`, async () => {
    const [client, topic] = [connect(phoenix, 0), `latest:late:${version}`];
    await (await bob.join(topic)).push("e", { n: 1 });
    const alice = new Member(client.socket.channel(topic), ["e"]);
    let [gaps, frames] = [0, 0];
    resume(alice.channel, { since: "s:1:1", onGap: () => gaps++ });
    tamper(client, (frame) => {
      if (frames++ > 0) return [frame];
      const { channel, channel: { timeout } } = alice;
      channel.timeout = 0; // phoenix.js ignores the reply to the leave that follows, and would wait beyond the test
      channel.joinPush.trigger("timeout", {});
      channel.timeout = timeout;
      return [frame];
    });
    alice.channel.join();
    await alice.push("e", { n: 2 });
    assert.deepEqual([numbers(alice), gaps], [[1, 2], 1]);
  });

  test(`${version} does not receive its own message although it missed the position`, async () => {
    const [client, topic] = [connect(phoenix, 0), `others:stalled:${version}`];
    const alice = await follow(client, topic, ["e"]);
    tamper(client, (frame) => (frame.event === "skein:cursor" && alice.joins === 1 ? [] : [frame]));
    await alice.push("e", { n: 1 });
    client.socket.conn.terminate();
    await (await bob.join(topic)).push("e", { n: 2 });
    await alice.sees(1);
    assert.deepEqual(numbers(alice), [2]);
  });

  test(`${version} joins again when its long-poll session is gone`, async () => {
    const client = connect(phoenix, 0, { transport: phoenix.LongPoll });
    const alice = await follow(client, `room:gone:${version}`, ["e"]);
    client.socket.conn.send("not a message"); // ends the session with 410
    await eventually("the second join", () => alice.joins > 1);
  });
}

test("resume after join is an error", async () => {
  const member = await connect(versions["1.8.16"], 0).join("room:late");
  assert.throws(() => resume(member.channel), /before join/);
});

test("times between attempts are random and limited", () => {
  for (const tries of [1, 5, 2000]) {
    const times = Array.from({ length: 100 }, () => [backoff.reconnectAfterMs(tries), backoff.rejoinAfterMs(tries)]).flat();
    assert.ok(Math.min(...times) >= 0 && Math.max(...times) <= 10_000);
    assert.ok(new Set(times).size > 100);
  }
});
