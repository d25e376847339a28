// Node backends with clients/node.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { connect, createServer } from "node:net";
import path from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import descriptors from "../../../clients/node/dist/descriptors.js";
import { Client } from "../../../clients/node/index.js";
import { Client as Browser, versions } from "../lib/client.mjs";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({
  presence: 0,
  edges: 1,
  config: `
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 10000}}
  - {topics: "short:*", join: open, push: relay, history: {size: 2}}
  - {topics: "*", join: open, push: relay}
`,
});
const clients = [];
let backend;

before(async () => {
  await fleet.start();
  backend = client();
});
after(async () => {
  clients.forEach((client) => client.close());
  await fleet.stop();
});

function client(options, addresses = fleet.routers.map(({ grpc }) => grpc)) {
  const made = new Client(addresses, options);
  clients.push(made);
  return made;
}

/** listen collects the messages of a subscription, and waits until it is active. */
async function listen(from, subscription) {
  const got = { messages: [], routers: [], gaps: [], interruptions: [] };
  got.ended = (async () => {
    const messages = from.subscribe({
      onSubscribed: (router) => got.routers.push(router),
      onGap: (topic) => got.gaps.push(topic),
      onInterrupted: (error) => got.interruptions.push(error),
      ...subscription,
    });
    for await (const message of messages) got.messages.push(message);
  })();
  let failure;
  got.ended.catch((error) => (failure = error));
  await eventually("the subscription is active", () => got.routers.length > 0 || failure);
  if (failure) throw failure;
  return got;
}

const range = (from, to) => Array.from({ length: to - from + 1 }, (_, i) => from + i);
const numbers = ({ messages }) => messages.map(({ payload }) => payload.n);

test("backends and browsers receive JSON and bytes", async () => {
  const stop = new AbortController();
  const got = await listen(backend, { topics: ["chat:*"], signal: stop.signal });
  const browser = new Browser(versions["1.8.16"], fleet.edges[0].socket);
  const member = await browser.join("chat:1", ["text", "blob", "empty"]);
  const { owner, cursor } = await backend.publish("chat:1", "text", { text: "hé" });
  assert.ok(fleet.routers.some(({ id }) => id === owner));
  assert.equal(cursor, "");
  await backend.publish("chat:1", "blob", Uint8Array.of(1, 0, 255).subarray(1));
  await backend.publish("chat:1", "empty");
  await member.sees(3);
  assert.deepEqual(member.seen.map(([event]) => event), ["text", "blob", "empty"]);
  await eventually("the backend receives them", () => got.messages.length === 3);
  const [text, blob, empty] = got.messages;
  assert.deepEqual([text.topic, text.event, text.payload, text.cursor], ["chat:1", "text", { text: "hé" }, ""]);
  assert.ok(Math.abs(text.published - Date.now()) < 60_000);
  assert.deepEqual([...blob.payload], [0, 255]);
  assert.deepEqual(empty.payload, {});

  assert.deepEqual(await backend.closeChannels("chat:1", { allUsers: true }), { channels: 1, edges: 1 });
  assert.deepEqual(await backend.closeChannels("none:*", { allUsers: true }), { channels: 0, edges: 1 });
  assert.deepEqual(await backend.disconnect({ user: "nobody" }), { connections: 0, edges: 1 });
  browser.close();
  stop.abort();
  await got.ended;
  assert.deepEqual(got.interruptions, []);
});

test("nothing is lost while the router in use restarts", async () => {
  const got = await listen(backend, { since: { "room:restart": "" } });
  let count = 0;
  let restarting = true;
  const publishing = (async () => {
    while (restarting) await backend.publish("room:restart", "e", { n: ++count }, { idempotencyKey: `restart ${count}` });
  })();
  for (const _ of fleet.routers) {
    const subscriptions = got.routers.length;
    await fleet.routers.find(({ id }) => id === got.routers.at(-1)).restart();
    await eventually("the subscription continues", () => got.routers.length > subscriptions);
  }
  restarting = false;
  await publishing;
  await eventually("the last message", () => got.messages.at(-1)?.payload.n === count);
  assert.deepEqual(numbers(got), range(1, count));
  assert.deepEqual(got.gaps, []);
});

test("a repeated publish with the same key has no effect", async () => {
  const first = await backend.publish("room:key", "e", { n: 1 }, { idempotencyKey: "a" });
  assert.deepEqual(await backend.publish("room:key", "e", { n: 2 }, { idempotencyKey: "a" }), first);
  await backend.publish("room:key", "e", { n: 3 }, { idempotencyKey: "b" });
  assert.deepEqual(numbers(await backend.history("room:key")), [1, 3]);
});

test("a cleared history has only later messages", async () => {
  const { cursor } = await backend.publish("room:clear", "e", { n: 1 });
  assert.deepEqual(await backend.clearHistory("room:clear"), { cursor, onlyThisSite: false });
  await backend.publish("room:clear", "e", { n: 2 });
  assert.deepEqual(numbers(await backend.history("room:clear")), [2]);

  await assert.rejects(backend.clearHistory("chat:1"), { code: "FAILED_PRECONDITION", message: /no history/ });
  await assert.rejects(backend.clearHistory({ topic: "room:1" }), /the topic must be a string/);
});

test("each message of a batch keeps its trace for subscribers and in the history", async () => {
  const stop = new AbortController();
  const got = await listen(backend, { topics: ["room:traced"], signal: stop.signal });
  const traces = [{ traceparent: `00-${"a".repeat(32)}-${"1".repeat(16)}-01`, tracestate: "app=1" }, {}, { traceparent: `00-${"b".repeat(32)}-${"2".repeat(16)}-01` }];
  await backend.publishBatch(traces.map((trace) => ({ topic: "room:traced", event: "e", ...trace })));
  await eventually("the backend receives them", () => got.messages.length === 3);
  const contexts = ({ messages }) => messages.map(({ traceparent, tracestate }) => [traceparent, tracestate]);
  assert.deepEqual(contexts(got), contexts({ messages: traces }));
  assert.deepEqual(contexts(await backend.history("room:traced")), contexts({ messages: traces }));
  stop.abort();
});

test("a broken connection is uncertain, unless the message has a key", async () => {
  const link = await linkTo(fleet.routers[0].grpc);
  const single = client({}, [link.address]);
  await single.publish("room:link", "e", { n: 0 });
  link.cut = true;
  await assert.rejects(single.publish("room:link", "e", { n: 1 }), { code: "UNAVAILABLE", uncertain: true, message: /publish "e" on "room:link": .*may have executed/ });
  await single.publish("room:link", "e", { n: 2 });
  link.cut = true;
  await single.publish("room:link", "e", { n: 3 }, { idempotencyKey: "3" });
  assert.deepEqual(numbers(await backend.history("room:link")), [0, 2, 3]);
  single.close();
  link.server.close();
});

test("a publish with a key outlasts silence, a reset and the failure of an owner", async (t) => {
  const grpc = createRequire(new URL("../../../clients/node/", import.meta.url))("@grpc/grpc-js");
  const { fromJSON } = createRequire(new URL("../../../clients/node/", import.meta.url))("@grpc/proto-loader");
  const failed = { error: { code: grpc.status.UNAVAILABLE, message: "the owner failed" } };
  const batches = [];
  let attempts = 0;
  const proxy = new grpc.Server();
  proxy.addService(fromJSON(descriptors)["skein.router.v1.RouterService"], {
    publish(_, done) {
      if (++attempts === 2) done({ code: grpc.status.INTERNAL });
      else if (attempts > 2) done(null, { owner: "r1" });
    },
    publishBatch({ request: { messages } }, done) {
      batches.push(messages.map(({ event }) => event));
      done(null, { results: messages.map(({ event }) => (batches.length === 1 && event !== "accepted" ? failed : {})) });
    },
  });
  t.after(() => proxy.forceShutdown());
  const port = await promisify(proxy.bindAsync.bind(proxy))(`${host}:0`, grpc.ServerCredentials.createInsecure());
  const behind = client({}, [`${host}:${port}`]);
  assert.equal((await behind.publish("room:1", "e", {}, { idempotencyKey: "1" })).owner, "r1");
  const { results } = await behind.publishBatch([
    { topic: "a", event: "first", idempotencyKey: "1" },
    { topic: "b", event: "overtaken", idempotencyKey: "2" },
    { topic: "b", event: "accepted", idempotencyKey: "3" },
    { topic: "c", event: "without a key" },
    { topic: "a", event: "second", idempotencyKey: "4" },
  ]).catch((error) => error);
  assert.deepEqual(batches.slice(1), [["first", "second"]]);
  assert.deepEqual(results.map(({ error }) => Boolean(error)), [false, true, false, true, false]);
});

test("allowDuplicates does not multiply a slow publish", async (t) => {
  const require = createRequire(new URL("../../../clients/node/", import.meta.url));
  const grpc = require("@grpc/grpc-js");
  const attempts = [];
  const waiting = [];
  let repeated;
  const hedged = new Promise((resolve) => (repeated = resolve));
  const slow = new grpc.Server();
  slow.addService(require("@grpc/proto-loader").fromJSON(descriptors)["skein.router.v1.RouterService"], {
    publish({ request: { event } }, done) {
      if (event === "with a key" && attempts.includes(event)) repeated();
      attempts.push(event);
      waiting.push(() => done(null, {}));
    },
    publishBatch({ request: { messages } }, done) {
      attempts.push(messages[0].event);
      waiting.push(() => done(null, { results: messages.map(() => ({})) }));
    },
  });
  t.after(() => slow.forceShutdown());
  const port = await promisify(slow.bindAsync.bind(slow))(`${host}:0`, grpc.ServerCredentials.createInsecure());
  const some = client({ allowDuplicates: true, timeout: 60_000 }, [`${host}:${port}`]);
  const calls = [
    some.publish("a", "single", {}),
    some.publishBatch([{ topic: "a", event: "batch", idempotencyKey: "1" }, { topic: "a", event: "without a key" }]),
    some.publish("a", "with a key", {}, { idempotencyKey: "2" }),
  ];
  await hedged; // the last call is repeated last
  for (const respond of waiting) respond();
  await Promise.all(calls);
  assert.deepEqual(attempts.filter((event) => event !== "with a key").sort(), ["batch", "single"]);
});

/** linkTo forwards connections to an address. With cut, it breaks the connection instead of forwarding the next message. */
async function linkTo(address) {
  const [targetHost, port] = address.split(":");
  const link = { cut: false };
  link.server = createServer((socket) => {
    const onward = connect(port, targetHost);
    onward.on("error", () => {}).on("close", () => socket.destroy()).pipe(socket);
    socket.on("error", () => {}).on("close", () => onward.destroy());
    socket.on("data", (data) => {
      if (!link.cut || !data.includes("room:link")) return onward.write(data);
      link.cut = false;
      return socket.destroy();
    });
  }).listen(0, host);
  await once(link.server, "listening");
  link.address = `${host}:${link.server.address().port}`;
  return link;
}

test("routers that are down or do not respond are skipped", async () => {
  const down = `${host}:1`;
  const silent = createServer((socket) => socket.unref()).listen(0, host);
  await once(silent, "listening");
  await Promise.all(range(1, 12).map(async () => { // with each router as the first one
    const some = client({ timeout: 60_000 }, [down, `${host}:${silent.address().port}`, fleet.routers[0].grpc]);
    await some.publish("chat:1", "e");
    some.close();
  }));
  silent.close();
  await failsWith(/ECONNREFUSED/, client({ timeout: 500 }, [down]));
});

/** failsWith publishes until the error contains the cause: on a busy machine, the timeout can end before the first attempt. */
async function failsWith(cause, client) {
  await eventually(`an error with ${cause}`, async () => {
    const error = await client.publish("room:1", "e").then(assert.fail, (error) => error);
    assert.equal(error.uncertain, false);
    return cause.test(error.message);
  });
}

test("histories have pages, and lost messages are reported", async () => {
  await backend.publishBatch(range(1, 5).map((n) => ({ topic: "room:pages", event: "e", payload: { n } })));
  const latest = await backend.history("room:pages", { limit: 3 });
  assert.deepEqual(numbers(latest), [3, 4, 5]);
  const next = await backend.history("room:pages", { since: latest.messages[0].cursor, limit: 1 });
  assert.deepEqual([numbers(next), next.recovered, next.more], [[4], true, true]);
  const got = await listen(backend, { since: { "room:pages": next.cursor } });
  await eventually("the last message", () => got.messages.length === 1);
  assert.deepEqual(numbers(got), [5]);

  const { cursor } = await backend.publish("short:1", "e", { n: 0 });
  await backend.publishBatch(range(1, 3).map((n) => ({ topic: "short:1", event: "e", payload: { n } })));
  assert.equal((await backend.history("short:1", { since: cursor })).recovered, false);
  const late = await listen(backend, { since: { "short:1": cursor } });
  await eventually("the gap", () => late.gaps.length === 1);
  await backend.publish("short:1", "e", { n: 4 });
  await eventually("the next message", () => late.messages.length === 1);
  assert.deepEqual([numbers(late), late.gaps], [[4], ["short:1"]]);
});

test("a batch of any size keeps its order, and names the messages that failed", async () => {
  const messages = range(0, 2499).map((n) => ({ topic: "room:batch", event: "e", payload: { n } }));
  messages[7].event = "phx_join";
  const error = await backend.publishBatch(messages).then(assert.fail, (error) => error);
  assert.match(error.message, /^1 of 2500 messages were not published: publish "phx_join" on "room:batch": .*event/);
  assert.equal(error.results.length, 2500);
  assert.deepEqual(error.results.flatMap((result, i) => (result.error ? [[i, result.error.code]] : [])), [[7, "INVALID_ARGUMENT"]]);
  const all = [];
  for (let page = { cursor: error.results[0].cursor, more: true }; page.more; all.push(...numbers(page))) {
    page = await backend.history("room:batch", { since: page.cursor, limit: 1000 });
  }
  assert.deepEqual(all, range(1, 2499).filter((n) => n !== 7));
});

test("invalid input gives a clear error", async () => {
  const invalid = { code: "INVALID_ARGUMENT", uncertain: false };
  await assert.rejects(backend.publish("", "e"), { ...invalid, message: /^publish "e" on "": .*topic/ });
  await assert.rejects(backend.publish("room:1", "e", [1]), { ...invalid, message: /payload.*object/ });
  await assert.rejects(backend.publish("room:1", "e", "text"), /the payload must be an object or bytes, got text/);
  await assert.rejects(backend.publish("room:1", "e", new Uint8Array(9 * 2 ** 20)), /the maximum is 8388608/);
  await assert.rejects(backend.publish("chat:1", "e", {}, { idempotencyKey: "a" }), { code: "FAILED_PRECONDITION", message: /no history/ });
  await assert.rejects(backend.history("room:1", { limit: -1 }), /limit/);
  await assert.rejects(backend.disconnect({ user: undefined }), /exactly one of user, connectionId/);
  await assert.rejects(listen(backend, {}), invalid);
  await assert.rejects(listen(backend, { since: { "chat:1": "" } }), { ...invalid, message: /history/ });
  assert.throws(() => new Client([]), /no router address/);
  assert.throws(() => new Client(["10.0.0.1:5000"], { apiKey: "secret" }), /API key without TLS to the remote address 10.0.0.1:5000/);
});

test("TLS and API keys", async () => {
  const folder = scratch("certs");
  await run("skein", ["keys", "certs", "router", "--san", "skein.internal", "--dir", folder]);
  const file = (name) => path.join(folder, name);
  const secured = new Fleet({
    routers: 1,
    presence: 0,
    edges: 0,
    config: `
tls_cert: ${file("router.crt")}
tls_key: ${file("router.key")}
tls_ca: ${file("ca.crt")}
tls_server_name: skein.internal
api_keys: [{name: chat, scopes: [publish], topics: ["room:*"], sha256: ${createHash("sha256").update("secret").digest("hex")}}]
`,
  });
  await secured.start();
  try {
    const tls = { ca: readFileSync(file("ca.crt")), servername: "skein.internal" };
    const use = (options) => client(options, [secured.routers[0].grpc]);
    const right = use({ tls, apiKey: " secret\r\n" });
    await right.publish("room:1", "e");
    await assert.rejects(right.publish("other", "e"), { code: "PERMISSION_DENIED" });
    await assert.rejects(listen(right, { topics: ["room:1"] }), { code: "PERMISSION_DENIED" });
    await assert.rejects(use({ tls, apiKey: "guess" }).publish("room:1", "e"), { code: "UNAUTHENTICATED", uncertain: false, message: /key/ });
    await assert.rejects(use({ tls }).publish("room:1", "e"), { code: "UNAUTHENTICATED" });
    await failsWith(/certificate/, use({ tls: { servername: tls.servername }, apiKey: "secret", timeout: 500 }));
  } finally {
    await secured.stop();
  }
});

test("close ends subscriptions", async () => {
  const closed = client();
  const got = await listen(closed, { topics: ["room:*"] });
  closed.close();
  await got.ended;
  await assert.rejects(closed.publish("room:1", "e"), /the client is closed/);
});

test("only other machines are reached through a proxy for the internet", async (t) => {
  const [{ grpc }] = fleet.routers;
  const port = grpc.split(":")[1];
  const tunnels = [];
  const proxy = createServer((near) => near.on("error", () => {}).once("data", (request) => {
    const target = request.toString().split(" ")[1].replace(/^dns:\/*/, "");
    tunnels.push(target);
    if (target.startsWith("refused")) return near.end("HTTP/1.1 403 Forbidden\r\n\r\n");
    near.write("HTTP/1.1 200 OK\r\n\r\n");
    near.pipe(connect(Number(port), host).on("error", () => {})).pipe(near);
  }));
  await once(proxy.listen(0, host), "listening");
  t.after(() => proxy.close());
  const publish = (variable, address, options) => {
    const { env } = process;
    process.env = { [variable]: `http://${host}:${proxy.address().port}` };
    const behind = client(options, [address]);
    process.env = env;
    return behind.publish("chat:1", "text", {}).finally(() => behind.close());
  };

  for (const address of [grpc, `dns:///${grpc}`, `ipv4:${grpc}`]) {
    for (const variable of ["https_proxy", "http_proxy"]) await publish(variable, address);
  }
  assert.deepEqual(tunnels, []);
  await publish("https_proxy", "router.invalid:5000");
  await publish("grpc_proxy", grpc);
  assert.deepEqual([...new Set(tunnels)], ["router.invalid:5000", grpc]);
  await eventually("the error names the proxy", () => publish("https_proxy", "refused.invalid:5000", { timeout: 3000 })
    .then(() => false, ({ message }) => /https_proxy.*no_proxy/.test(message)));
});
