// SkeinClient with a scripted edge and a mocked clock. tests/clients has the cases that all
// clients share, and tests/phoenixjs those that need a browser or phoenix.js.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { SkeinClient, follow } from "./index.js";
import { App, Storage, numbersIn, restoredFrom } from "./testing/scripted-app.mjs";
import { settle } from "./testing/scripted-edge.mjs";

const range = (length) => Array.from({ length }, (_, n) => n);
const never = () => new Promise(() => {});
const tokenOf = (sub) => `e30.${Buffer.from(JSON.stringify({ sub })).toString("base64url")}.x`;

test("a store that 0.4.0 has written opens whole, and new messages follow its old ones", async (t) => {
  const store = new Storage(Object.entries(JSON.parse(readFileSync(new URL("testing/store-0.4.0.json", import.meta.url)))));
  const old = [...range(40).map((n) => ({ n, text: "é😀" })), Uint8Array.of(0, 255, 7).buffer];
  const app = new App(t, { store });
  await app.client.join("room:1", { storeCursor: true, onLoad: assert.fail }).enqueue("m", { n: 40 }).stored;
  assert.deepEqual(await restoredFrom(t, store), [...old, { n: 40 }]);
  assert.deepEqual(await app.accept("s:1:7"), { _skein: { since: "s:1:7", connections: ["e/1/1"] } });
  for (const payload of old.slice(0, 40)) assert.deepEqual(await app.reply(), payload);
  assert.deepEqual([await restoredFrom(t, store), app.errors], [[old[40], { n: 40 }], []]);
});

test("the writes for a long list of 0.4.0 grow linearly", async (t) => {
  const list = JSON.stringify(range(600).map((n) => ({ user: "ada", key: `k${n}`, event: "m", payload: { n } })));
  const store = new Storage([["skein:unsent:room:1", list]]);
  const app = new App(t, { store });
  app.client.join("room:1");
  await app.accept();
  for (const n of range(600)) assert.deepEqual(await app.reply(), { n });
  assert.ok(store.written < 30 * list.length, `${store.written} characters`);
  assert.deepEqual(await numbersIn(t, store), []);
});

test("after each write, the store has the queue in order and without a hole", async (t) => {
  const store = new Storage();
  const app = new App(t, { store });
  const room = app.client.join("room:1");
  for (const n of range(40)) await room.enqueue("m", { n }).stored;
  assert.deepEqual(await numbersIn(t, store), range(40));
  await app.accept();
  while (app.frames.length > 0) await app.reply();
  assert.deepEqual([...store.keys()], ["skein:user"]);
  for (const copy of store.copies) {
    const numbers = await numbersIn(t, copy);
    assert.deepEqual(numbers, range(numbers.length).map((n) => n + numbers[0]));
  }
});

test("a presence list that is too large has a count", async (t) => {
  const app = new App(t);
  const [room, seen] = [app.client.join("room:1"), []];
  await app.accept();
  room.onChange(() => seen.push([room.presence.length, room.presence.count]));
  const state = ["presence_state", { ada: { metas: [{ phx_ref: "1" }] } }];
  const counts = [1200, 1100, "many", 1300].map((count) => ["presence_count", { count }]);
  for (const frame of [state, ...counts, ["presence_state", {}], counts[0], ["phx_close", {}]]) {
    app.write(null, null, "room:1", ...frame);
  }
  const none = [0, undefined];
  assert.deepEqual(seen, [[1, undefined], [0, 1200], [0, 1100], none, [0, 1300], none, [0, 1200], none]);
});

test("a tab discards only the messages that it has", async (t) => {
  const store = new Storage();
  const rooms = range(2).map(() => new App(t, { store }).client.join("room:1"));
  await settle();
  for (const n of range(50)) await rooms[n % 2].enqueue("m", { n }).stored;
  rooms[1].leave({ discard: true });
  await settle();
  assert.deepEqual(await numbersIn(t, store), range(25).map((n) => 2 * n));
});

test("a limit for each value fails only the message that is above it", async (t) => {
  const store = Object.assign(new Storage(), { fits: ({ length }) => length < 2000 });
  const room = new App(t, { store }).client.join("room:1");
  const results = await Promise.allSettled([1500, 3000, 1500, 10].map((size, n) => room.enqueue("m", { n, text: "x".repeat(size) }).stored));
  assert.deepEqual(results.map(({ reason }) => reason?.message), [undefined, "quota", undefined, undefined]);
  assert.deepEqual(await numbersIn(t, store), [0, 2, 3]);
});

test("without a store, close does not promise that the next client sends a message", async (t) => {
  const { client } = new App(t);
  const sent = client.join("room:1").send("m");
  await Promise.all([client.close(), assert.rejects(sent, { reason: "channel closed" })]);
});

test("close rejects if the store lacks a message, and each send says whether it is kept", async (t) => {
  const store = Object.assign(new Storage(), { fits: ({ length }) => length < 2000 });
  const { client } = new App(t, { store });
  const room = client.join("room:1");
  const send = (size, n) => room.send("m", { n, text: "x".repeat(size) }).catch(({ reason }) => reason);
  const sends = [10, 3000].map(send);

  await assert.rejects(client.close(), /failed to save/);
  assert.deepEqual([await Promise.all(sends), await numbersIn(t, store)], [["client closed", "channel closed"], [0]]);
  await new App(t, { store }).client.close();
});

test("close rejects if a discarded message is still in the store", async (t) => {
  const store = new Storage();
  const { client } = new App(t, { store });
  const room = client.join("room:1");
  await room.enqueue("m", { n: 1 }).stored;

  store.removeItem = () => Promise.reject(new Error("locked"));
  room.leave({ discard: true });
  await settle();
  await assert.rejects(client.close(), /failed to save or to remove/);
});

test("close rejects if the store hangs, and a late write does not send the failed message", async (t) => {
  const [store, released] = [new Storage(), Promise.withResolvers()];
  const { setItem } = store;
  const app = new App(t, { store });
  const room = app.client.join("room:1");
  await settle();
  store.setItem = (key, value) => released.promise.then(() => setItem(key, value));
  const sent = assert.rejects(room.send("m", { n: 1 }), { reason: "channel closed" });

  const closed = assert.rejects(app.client.close(), /took more than/);
  await settle();
  await Promise.all([app.pass(10_000), sent, closed]);
  released.resolve();
  await settle();
  assert.deepEqual(await numbersIn(t, store), []);
});

test("close keeps a message that was just sent, and discard deletes one that was not read yet", async (t) => {
  const store = new Storage();
  const { client } = new App(t, { store });
  const { stored, response } = client.join("room:1").enqueue("m", { n: 1 });
  await client.close();
  assert.deepEqual(await numbersIn(t, store), [1]);
  await Promise.all([stored, assert.rejects(response, { reason: "client closed" })]);
  assert.throws(() => client.connect(), /closed/);
  new App(t, { store }).client.join("room:1").leave({ discard: true });
  await settle();
  assert.deepEqual(await numbersIn(t, store), []);
});

test("cancel and a signal without a reason reject with an AbortError", async (t) => {
  const room = new App(t).client.join("room:1");
  const [signal, message] = [new EventTarget(), room.enqueue("m")];
  const replies = [room.send("m", {}, { signal }), room.send("m", {}, { signal: { aborted: true } }), message.response];
  signal.dispatchEvent(new Event("abort"));
  message.cancel();
  await Promise.all(replies.map((reply) => assert.rejects(reply, { name: "AbortError" })));
});

test("a handshake without a response is repeated with more time, unless the network changes", async (t) => {
  const app = new App(t, { params: { a: { b: "c d" } } });
  assert.equal(app.conns[0].url, "ws://edge/socket/websocket?a%5Bb%5D=c%20d&vsn=2.0.0&_skein_wait=1&_skein_identify=1");
  for (const [time, state] of [[10_000, "waiting"], [1000, "connecting"], [18_000, "connecting"], [2000, "waiting"], [2000, "connecting"]]) {
    await app.pass(time);
    assert.equal(app.client.state, state);
  }
  app.client.networkAvailable();
  await app.pass(10_000);
  assert.equal(app.client.state, "waiting");
});

test("parameters that throw are reported, and the attempt is repeated", async (t) => {
  const once = (name, calls = 0) => () => (calls++ === 0 ? assert.fail(name) : {});
  const app = new App(t, { params: once("socket") });
  const room = app.client.join("room:1", { params: once("join") });
  await app.pass(1000);
  app.conns[0].onopen();
  for (const time of [10_000, 1000]) await app.pass(time);
  while (app.frames.length > 0) await app.reply();
  assert.deepEqual([room.state, app.errors], ["joined", ["socket", "join"]]);
});

test("a rejected join and ignored parameters are reported once", async (t) => {
  const app = new App(t);
  const room = app.client.join("room:1", { params: { a: 1 } });
  app.client.join("room:1", { params: { a: 2 } }).leave();
  app.conns[0].onopen();
  for (const pause of [1000, 2000]) {
    assert.equal((await app.reply({ reason: "no" }, "error")).a, 1);
    await app.pass(pause);
  }
  assert.deepEqual(room.error, { reason: "no" });
  assert.match(app.errors.join("\n"), /^.*"a" is ignored.*\njoin "room:1": no$/);
});

test("a load that returns after its successor is followed by another", async (t) => {
  const [app, loads] = [new App(t), []];
  const room = app.client.join("room:1", { onLoad: (signal) => new Promise((resolve) => loads.push({ signal, resolve })) });
  await app.accept();
  for (const time of [10_000, 1000]) await app.pass(time);
  assert.deepEqual(loads.map(({ signal }) => signal.aborted), [true, false]);
  for (const [n, cursor] of [[1, "s:1:0"], [0, null], [2, "s:1:0"]]) {
    loads[n].resolve();
    await settle();
    assert.equal(room.cursor, cursor);
  }
});

test("a screen that hangs has a gap above its bound, and stops no other", async (t) => {
  const app = new App(t);
  const [slow, quick] = range(2).map(() => app.client.join("room:1"));
  slow.on("m", never);
  await app.accept();
  await app.publish(...range(10_003));
  await app.pass(10_000);
  assert.deepEqual([slow.cursor, quick.cursor], ["s:1:0", `s:1:${(10_002).toString(36)}`]);
  assert.match(app.errors.join("\n"), /^.*may be missing.*\n.*took more than 10000 ms$/);
});

test("the messages of the next user do not overtake a listener that still runs", async (t) => {
  const [app, ends] = [new App(t), []];
  const room = app.client.join("room:1", { onLoad() {} });
  room.on("m", () => new Promise((resolve) => ends.push(resolve)));
  await app.accept();
  await app.publish(1);
  app.client.connect("bob");
  await app.pass(1000);
  await app.accept("s:1:5");
  await app.publish(6);
  assert.equal(ends.length, 1);
  ends[0]();
  await settle();
  assert.deepEqual([ends.length, room.cursor], [2, "s:1:5"]);
});

for (const [outcome, status] of [["accepts", "ok"], ["refuses", "error"], ["ignores", null]]) {
  test(`refreshToken tells that a channel ${outcome} the new token`, async (t) => {
    const app = new App(t, { getToken: () => tokenOf("ada") });
    app.client.join("room:1");
    await settle();
    await app.accept();

    const refreshed = app.client.refreshToken();
    await (status ? app.reply({ reason: "token invalid" }, status) : settle().then(() => app.pass(10_000)));
    assert.equal(await refreshed, status === "ok");
  });
}

test("a disconnect ends a refresh of the token", async (t) => {
  const { client } = new App(t, { getToken: () => tokenOf("ada") });
  const refreshed = client.refreshToken();
  client.disconnect();
  assert.equal(await refreshed, false);
});

test("a guest who logs in gets a new connection, once", async (t) => {
  const app = new App(t, { user: null });
  app.client.join("room:1");
  await app.accept();
  for (const user of [7, "7", null]) app.client.connect(user);
  await app.pass(1000);
  assert.equal(app.conns.length, 2);
  assert.equal((await app.accept())._skein.since, null);
});

for (const [next, same] of [["account:1", true], ["account:2", false]]) {
  test(`a named user's message ${same ? "goes out with a token of the same" : "fails with a token of another"} subject`, async (t) => {
    let sub = "account:1";
    const app = new App(t, { getToken: () => tokenOf(sub) });
    const room = app.client.join("room:1");
    await settle();
    await app.accept();
    app.conns[0].onclose({ code: 1001 });
    room.send("m", {}).catch(({ reason }) => app.errors.push(reason));
    sub = next;
    await app.pass(1000);
    await app.pass(2000);
    await app.accept();
    assert.deepEqual([app.frames.length, app.errors], same ? [1, []] : [0, ["user changed"]]);
  });

  test(`waiting messages ${same ? "continue for the same" : "never reach another"} user whose token is slow`, async (t) => {
    let token = tokenOf("account:1");
    const [app, seen] = [new App(t, { user: null, getToken: () => token }), []];
    app.client.join("room:1", { onLoad: () => new Promise((resolve) => setTimeout(resolve, 100)) }).on("m", ({ n }) => seen.push(n));
    await settle();
    await app.accept();
    await app.publish(1);
    app.client.disconnect();
    token = new Promise((resolve) => setTimeout(resolve, 200, tokenOf(next)));
    app.client.connect();
    await app.pass(100);
    await app.pass(100);
    assert.deepEqual(seen, same ? [1] : []);
  });
}

test("a handle without listeners leaves the stored cursor to the next screen", async (t) => {
  const stored = JSON.stringify({ user: "ada", cursor: "s:1:0", connections: [] });
  const app = new App(t, { store: new Storage([["skein:cursor:room:1", stored]]) });
  const sender = app.client.join("room:1", { storeCursor: true });
  await app.accept();
  await app.publish(1);
  sender.leave();
  app.client.join("room:1", { storeCursor: true });
  assert.equal((await app.reply())._skein.since, "s:1:0");
});

test("a gap is reported only for a handle that has listeners", async (t) => {
  const app = new App(t);
  range(2).map(() => app.client.join("room:1", { since: "s:1:1" }))[0].on("m", () => {});
  app.conns[0].onopen();
  await app.reply();
  assert.match(app.errors.join("\n"), /^.*may be missing.*$/);
});

test("the messages before the server closes a channel still follow the load", async (t) => {
  const [app, seen] = [new App(t), []];
  const room = app.client.join("room:1", { onLoad: () => new Promise((resolve) => setTimeout(resolve, 100)) });
  room.on("m", ({ n }) => seen.push(n));
  await app.accept();
  await app.publish(1);
  app.write(null, null, "room:1", "phx_close", { reason: "done" });
  await app.pass(100);
  assert.deepEqual([seen, room.state, room.error], [[1], "closed", { reason: "done" }]);
});

test("wrong arguments fail at once", (t) => {
  const { client } = new App(t);
  for (const url of [undefined, "example.com/socket", "/socket?token=a"]) assert.throws(() => new SkeinClient(url), /URL must be that of a mount/);
  assert.throws(() => new SkeinClient("/socket", { getToken: "token" }), /getToken must be a function/);
  assert.throws(() => new SkeinClient("/socket", { store: new Map() }), /must have the methods/);
  assert.throws(() => client.connect({ id: 1 }), /string or a number/);
  assert.throws(() => client.join(), /topic must be a string/);
  assert.throws(() => client.join("room:1").on("m"), /listener must be a function/);
});

test("follow forgets its token after a disconnect by the backend, and its position for another user", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const [users, ids] = [["ada", null, null, "bob"], []];
  const getToken = (sub = users.shift()) => sub && tokenOf(sub);
  const fetch = async (url) => {
    ids.push(new URL(url).searchParams.get("last_event_id"));
    return new Response(`data: ${JSON.stringify({ topic: null, event: "skein:disconnected", payload: { reason: "logout" } })}\n\n`, { headers: { "content-type": "text/event-stream" } });
  };
  t.after(follow("http://edge/socket/sse?topic=a", getToken, {}, { since: "s:e:5", fetch, onError() {} }).close);
  for (let i = 0; i < 8; i++) await settle().then(() => t.mock.timers.tick(10_000));
  assert.match(ids.join(" "), /^\w+:e:5 -$/);
});

for (const user of [undefined, null, 1.5, {}]) {
  test(`an expectedUser of ${JSON.stringify(user)} is refused instead of turning the check off`, () => {
    assert.throws(() => new SkeinClient("/socket", { expectedUser: user }), /expectedUser must be/);
  });
}

test("the exception of a listener holds the cursor, and does not call onGap", async (t) => {
  const app = new App(t);
  let gaps = 0;
  const room = app.client.join("room:1", { onGap: () => void gaps++ });
  room.on("m", ({ n }) => assert.notEqual(n, 2, "broken"));
  await app.accept();
  await app.publish(1, 2, 3);
  await app.pass(60_000);
  assert.deepEqual([gaps, room.cursor, app.errors], [0, "s:1:1", ["broken"]]);
});

test("a connection sends the messages that a closed tab has stored before later ones", async (t) => {
  const store = new Storage();
  const [open, closed] = range(2).map(() => new App(t, { expectedUser: "ada", store }));
  const room = open.client.join("room:1");
  await closed.client.join("room:1").enqueue("m", { n: 1 }).stored;
  await closed.client.close();
  await room.enqueue("m", { n: 2 }).stored;
  await open.accept();
  assert.deepEqual([await open.reply(), await open.reply(), open.frames], [{ n: 1 }, { n: 2 }, []]);
  assert.deepEqual([...store.keys()], []);
});

test("a client with an expected user opens a store of 0.4.0 whole, and leaves that of another user alone", async (t) => {
  const items = Object.entries(JSON.parse(readFileSync(new URL("testing/store-0.4.0.json", import.meta.url), "utf8")));
  const restoredBy = async (expectedUser, store) => {
    const [{ client }, payloads] = [new App(t, { user: null, expectedUser, store }), []];
    client.join("room:1", { onRestore: ({ payload }) => payloads.push(payload) });
    await settle();
    await client.close();
    return payloads;
  };
  const store = new Storage(items);
  assert.deepEqual([await restoredBy("bob", store), [...store]], [[], items]);
  const all = await restoredFrom(t, items);
  assert.ok(all.length > 0);
  assert.deepEqual(await restoredBy("ada", store), all);
});

test("the user of a join counts on the socket of a guest", async (t) => {
  const app = new App(t, { user: null });
  const room = app.client.join("room:1", { onLoad() {} });
  async function joinAs(user) {
    app.frames.length = 0;
    app.conns.at(-1).onopen();
    await settle();
    app.write(null, null, "phoenix", "skein:user", { user: "" });
    app.write(app.frames[0][0], null, "room:1", "skein:user", { user });
  }
  await joinAs("ada");
  await app.reply();
  const outcome = room.send("m").catch(({ reason }) => reason);
  app.conns.at(-1).onclose({});
  await app.pass(1000);
  await joinAs("bob");
  assert.equal(await outcome, "user changed");
});

test("a token expires on time although the clock is set back", async (t) => {
  let requests = 0;
  const claims = Buffer.from(JSON.stringify({ iat: 1e9, exp: 1e9 + 60 })).toString("base64url");
  const app = new App(t, { getToken: () => `e30.${claims}.${++requests}` });
  await settle();
  app.conns.at(-1).onopen();
  const { now } = Date;
  t.mock.method(Date, "now", () => now() - 3_600_000);
  app.client.networkAvailable();
  app.write(null, null, "phoenix", "phx_reply", {});
  await app.pass(61_000);
  app.conns.at(-1).onclose({});
  await app.pass(1000);
  assert.equal(requests, 2);
});

test("onState reports the beginning and the end of a refusal", async (t) => {
  const app = new App(t, { expectedUser: "ada" });
  const seen = [];
  app.client.onState((state) => seen.push(`${state} ${app.client.refusal}`));
  app.conns.at(-1).onclose({ code: 4403, reason: '{"reason":"another user"}' });
  await settle();
  assert.equal(seen.at(-1), "waiting another user");
  await app.pass(1000);
  app.conns.at(-1).onopen();
  await settle();
  app.write(null, null, "phoenix", "skein:user", { user: "ada" });
  await settle();
  assert.equal(seen.at(-1), "open null");
});

test("a load that has failed is not repeated with the cookie of another user", async (t) => {
  const app = new App(t, { expectedUser: "ada" });
  let loads = 0;
  app.client.join("room:1", { onLoad: () => assert.ok(++loads > 1, "the backend is down") });
  const admit = () => app.write(null, null, "phoenix", "skein:user", { user: "ada" });
  app.conns.at(-1).onopen();
  admit();
  await app.reply({ _skein: { cursor: "s:1:0", recovered: true, connection: "c" } });
  app.conns.at(-1).onclose({ code: 4403, reason: '{"reason":"another user"}' });
  await app.pass(5000);
  assert.equal(loads, 1);
  app.conns.at(-1).onopen();
  admit();
  await app.pass(5000);
  assert.equal(loads, 2);
});
