// What clients/js does with a release of phoenix.js that has changed its private parts. Each test edits the source of
// the newest release. The edge is scripted, and the clock is mocked.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { SkeinClient, authenticate, persist, resume, send } from "../../../clients/js/src/index.js";
import { Storage } from "../../../clients/js/src/testing/scripted-app.mjs";
import { Edge, mockClock, settle } from "../../../clients/js/src/testing/scripted-edge.mjs";
import { newest, versions } from "../lib/client.mjs";

const source = await readFile(new URL(import.meta.resolve("phoenix")), "utf8");

/**
 * changed imports phoenix.js with all matches of a pattern replaced.
 * @type {(pattern: RegExp, replacement: string) => Promise<typeof newest>}
 */
function changed(pattern, replacement) {
  const text = source.replaceAll(pattern, replacement);
  assert.ok(text !== source, `phoenix.js no longer contains ${pattern}`);
  return import(`data:text/javascript,${encodeURIComponent(text)}`);
}

/** @type {(edge: Edge, user: string) => void} */
function greet(edge, user) {
  edge.conn.onmessage({ data: JSON.stringify([null, null, "phoenix", "skein:user", { user }]) });
}

/**
 * admit plays an edge that opens the connection, names its user, and accepts the join.
 * @type {(edge: Edge, user: string) => Promise<void>}
 */
async function admit(edge, user) {
  await edge.pass(10);
  const isOpen = () => edge.conn.readyState === 1;
  if (edge.conn.readyState === 0) edge.open();
  if (isOpen()) greet(edge, user);
  await edge.pass(10);
  if (isOpen()) await edge.reply({ ref: edge.joinRef });
}

/** @type {(part: string) => (error: Error) => boolean} */
const blames = (part) => ({ name, message }) => name === "UnsupportedPhoenixError" && message.includes(`"${part}"`);

for (const [version, phoenix] of Object.entries(versions)) {
  test(`${version}: what Ada has written offline is not sent when the cookie is Bob's`, async (t) => {
    const edge = new Edge(t, phoenix, {}, (_, channel) => resume(channel, { onLoad() {} }));
    edge.channel.join();
    await admit(edge, "ada");
    edge.close();
    edge.send(["a"]);

    await admit(edge, "bob");
    await edge.settled("a user changed");
    edge.expect();
  });
}

/** Each of these changes keeps a part, but lets phoenix.js go around the client's hook on it. */
const bypasses = {
  decode: [/this\.decode\(/g, "this.defaultDecoder("],
  encode: [/this\.encode\(/g, "this.defaultEncoder("],
  endPointURL: [/this\.endPointURL\(\)/g, "this.constructor.prototype.endPointURL.call(this)"],
  onConnOpen: [/socket\.onConnOpen\(\)/g, "socket.constructor.prototype.onConnOpen.call(socket)"],
  authToken: [/btoa\(this\.authToken\(\)\)/g, 'btoa("")'],
  rejoin: [/this\.rejoin\(\)/g, "this.constructor.prototype.rejoin.call(this)"],
  "joinPush.payload": [/payload: this\.payload\(\)/g, "payload: this.channel.params()"],
  trigger: [/channel\.trigger\(event, /g, "channel.constructor.prototype.trigger.call(channel, event, "],
};

for (const [hook, [pattern, replacement]] of Object.entries(bypasses)) {
  test(`without the hook on ${hook}, the client reports that, and keeps its message unsent`, async (t) => {
    const printed = t.mock.method(console, "error", () => {});
    const [ofTokens, ofChannel] = [[], []];
    const store = new Storage();
    const edge = new Edge(t, await changed(pattern, replacement), {}, (socket, channel) => {
      authenticate(socket, () => "token", { onError: (error) => ofTokens.push(error) });
      persist(channel, store, { onError: (error) => ofChannel.push(error) });
    });
    edge.send(["a"]);
    await settle();
    edge.channel.join();
    await admit(edge, "ada");

    const { conn } = edge;
    await edge.pass(60_000);
    assert.deepEqual([edge.pushes, edge.conn === conn, conn.readyState], [[], true, 3]);
    for (const errors of [ofTokens, ofChannel]) assert.deepEqual(errors.map(blames(hook)), [true]);
    assert.equal(printed.mock.callCount(), 1);
    assert.ok([...store.keys()].some((key) => key.startsWith("skein:m:room:1")));

    await edge.socket.connect();
    assert.deepEqual([edge.conn === conn, ofChannel.length], [true, 2]);
    await edge.settled();
  });
}

test("without the hook on onConnClose, the client reports that at the first close", async (t) => {
  const phoenix = await changed(/socket\.onConnClose\(/g, "socket.constructor.prototype.onConnClose.call(socket, ");
  const errors = [];
  let client;
  const edge = new Edge(t, phoenix, {}, (socket) => {
    client = new SkeinClient(socket, { onError: (error) => errors.push(error) });
  });
  edge.channel.join();
  await admit(edge, "ada");

  edge.close();
  assert.deepEqual([client.state, errors.map(blames("onConnClose"))], ["closed", [true]]);
});

for (const part of ["decode", "onConnOpen", "teardown", "clearHeartbeats", "rejoinTimer", "recHooks"]) {
  test(`a phoenix.js without ${part} is refused at once`, async () => {
    const { Socket } = await changed(new RegExp(`\\b${part}\\b`, "g"), "renamed");
    const open = () => new Socket("ws://edge/socket", { transport: class {} });

    assert.throws(() => new SkeinClient(open()).join("room:1"), blames(part));
    await assert.rejects(send(open().channel("room:1"), "m", {}), blames(part));
  });
}

/**
 * pollWith connects over long-poll to an edge that opens the session, and then stays silent.
 * @type {(t: import("node:test").TestContext, phoenix: typeof newest) => Promise<{ state: string, errors: Error[] }>}
 */
async function pollWith(t, { Socket, LongPoll }) {
  const pass = mockClock(t);
  const responses = [Response.json({ status: 410, token: "session", messages: [] })];
  t.mock.method(globalThis, "fetch", async () => responses.shift() ?? new Promise(() => {}));
  const errors = [];
  const socket = new Socket("ws://edge/socket", { transport: LongPoll });
  const client = new SkeinClient(socket, { onError: (error) => errors.push(error) });

  client.connect();
  for (let i = 0; i < 10; i++) await pass(1);
  return { state: client.state, errors };
}

test("long-poll works if its requests get further parameters", async (t) => {
  const phoenix = await changed(/\bajax\((method|"GET"|"POST"),/g, "$& {},");
  assert.deepEqual(await pollWith(t, phoenix), { state: "open", errors: [] });
});

for (const [change, pattern, replacement] of [
  ["renames its requests", /\bajax\(/g, "request("],
  ["passes no function for their timeout", /\(\) => this\.retryOr\("GET", .*?this\.ontimeout\(\)\),/g, "null,"],
]) {
  test(`a long-poll that ${change} is reported`, async (t) => {
    const { state, errors } = await pollWith(t, await changed(pattern, replacement));
    assert.deepEqual([state, errors.map(blames("ajax"))], ["closed", [true]]);
  });
}

test("the application can wrap a hook, and adopt a socket within a listener", async (t) => {
  const printed = t.mock.method(console, "error", () => {});
  const edge = new Edge(t, newest);
  edge.channel.join().receive("ok", () => edge.send(["a"]));
  await admit(edge, "ada");
  const [push] = edge.expect("key=a");

  const { decode } = edge.socket;
  const wrapper = t.mock.fn((data, callback) => decode(data, callback));
  edge.socket.decode = wrapper;
  await edge.reply(push);
  await edge.settled("a ok");
  assert.deepEqual([wrapper.mock.callCount(), printed.mock.callCount()], [1, 0]);
});
