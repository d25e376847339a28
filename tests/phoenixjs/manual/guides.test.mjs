// Runs the JavaScript of the guides as it is printed, and breaks its connections.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { after, before, test } from "node:test";
import { createClient } from "@supabase/supabase-js";
import WebSocket from "ws";
import { SkeinClient, authenticate, backoff, resume } from "../../../clients/js/index.js";
import { Client as Backend } from "../../../clients/node/index.js";
import { blocks } from "../lib/blocks.mjs";
import { Client, Member, versions } from "../lib/client.mjs";
import { Fleet, host } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({
  routers: 1, edges: 1, config: `
supabase: true
connect: open
token_secrets: ${keyFile}
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 2}}
  - {topics: "chat:*", join: open, push: relay}
  - {topics: "realtime:*", join: open, push: relay, history: {size: 2}}
${blocks("docs/presence.md", "yaml")[0].split("namespaces:\n")[1]}`,
});
before(() => fleet.start());
after(() => fleet.stop());

const AsyncFunction = (async () => {}).constructor;

/**
 * run executes the block of a page that contains a text. scope replaces its imports; result names its variables.
 * For a block that awaits a result or loops over a subscription, it returns a promise.
 */
function run(page, text, scope, result = "") {
  const code = blocks(page, "js").find((block) => block.includes(text));
  assert.ok(code, `${page} has no block with ${text}`);
  const compile = /for await|^const .* = await /m.test(code) ? AsyncFunction : Function;
  return compile(...Object.keys(scope), `${code.replace(/^import .*$/gm, "")}\nreturn { ${result} }`)(...Object.values(scope));
}

/** offline breaks the connection of a channel, runs a function, and waits for the next join. */
async function offline(channel, meanwhile) {
  const { socket } = channel;
  await eventually("the join", () => channel.isJoined());
  const { connect } = socket;
  socket.connect = () => {};
  socket.conn.terminate();
  await eventually("the end of the connection", () => !socket.conn);
  await meanwhile?.();
  socket.connect = connect;
  socket.connect();
  await eventually("the next join", () => channel.isJoined());
}

async function publish(...ids) {
  for (const id of ids) await fleet.publish("room:1", "message", { id });
}

/** resumes checks that a page receives what it missed, and loads only at first and after a gap. */
async function resumes(room, load, ids) {
  await offline(room, () => publish(1, 2));
  await eventually("the missed messages", () => ids().length >= 2);
  await offline(room, () => publish(3));
  await eventually("the next message", () => ids().length >= 3);
  assert.deepEqual([ids(), load.mock.callCount()], [[1, 2, 3], 1]);
  await offline(room, () => publish(4, 5, 6));
  assert.equal(load.mock.callCount(), 2);
}

for (const [version, phoenix] of Object.entries(versions)) {
  const sockets = (t) => function Socket(_, options) {
    const client = new Client(phoenix, fleet.edges[0].socket, { ...options, reconnectAfterMs: () => 10 });
    t.after(() => client.close());
    return client.socket;
  };

  test(`a small backend: ${version}`, async (t) => {
    const seen = [];
    const { room } = run("docs/handlers.md", "new Socket", { Socket: sockets(t), console: { log: (payload) => seen.push(payload) } }, "room");
    await eventually("the own message", () => seen.length);
    await offline(room);
    await fleet.publish(room.topic, "message", { id: 1 });
    await eventually("the next message", () => seen.length > 1);
    assert.deepEqual(seen, [{ text: "hello" }, { id: 1 }]);
  });

  test(`resuming without the package: ${version}`, async (t) => {
    const reload = t.mock.fn();
    const { room } = run("docs/compatibility.md", "let cursor", { socket: sockets(t)(), reload }, "room");
    const { seen } = new Member(room, ["message"]);
    await resumes(room, reload, () => seen.map(([, { id }]) => id));
  });

  test(`resuming with the package: ${version}`, async (t) => {
    const ids = [];
    const loadMessages = t.mock.fn();
    const { room } = run("clients/js/README.md", "onLoad", { Socket: sockets(t), backoff, resume, loadMessages, show: ({ id }) => ids.push(id) }, "room");
    await resumes(room, loadMessages, () => ids);
  });

  test(`a token from the backend: ${version}`, async (t) => {
    const socket = new phoenix.Socket(fleet.edges[0].socket, { transport: WebSocket, reconnectAfterMs: () => 10 });
    t.after(() => socket.disconnect());
    t.mock.method(globalThis, "fetch", async () => Response.json({ token: sign({ sub: "bob" }) }));
    run("clients/js/README.md", "authenticate(", { socket, authenticate });
    const channel = socket.channel("agents");
    channel.join();
    await offline(channel);
  });

  test(`a token, a status and the id of the socket: ${version}`, async (t) => {
    const socket = sockets(t)();
    await eventually("the socket is open", () => socket.isConnected());
    await new Promise((resolve) => socket.disconnect(resolve));
    t.mock.method(globalThis, "fetch", async () => Response.json({ token: sign({ sub: version }) }));
    run("docs/tokens.md", "authenticate(", { socket, authenticate });
    const { channel } = run("docs/presence.md", "skein:presence", { socket }, "channel");
    const presence = new phoenix.Presence(channel);
    const ids = new Set();
    for (const count of [1, 2]) {
      await eventually("the status", () => !presence.inPendingSyncState() && presence.state[version]?.metas.every(({ status }) => status === "busy"));
      run("docs/backends.md", 'push("skein:connection"', { channel, remember: (id) => ids.add(id) });
      await eventually("a new id", () => ids.size === count);
      await offline(channel);
    }
  });
}

test("SkeinClient connects with a token from the backend", async (t) => {
  const seen = [];
  const fetch = t.mock.method(globalThis, "fetch", async () => Response.json({ token: sign({ sub: "ada" }) }));
  function Local(_, options) {
    return new SkeinClient(fleet.edges[0].socket, { ...options, transport: WebSocket });
  }
  const scope = { SkeinClient: Local, console: { log: (payload) => seen.push(payload) } };
  const { client } = run("docs/tokens.md", "new SkeinClient(", scope, "client");
  t.after(() => client.close());

  await eventually("the connection", () => client.state === "open");
  assert.equal(fetch.mock.calls[0].arguments[0], "/token");
  fetch.mock.restore();
  await eventually("a message", async () => {
    await publish(1);
    return seen.length > 0;
  });
});

test("both clients show who is online", async (t) => {
  const [adaSees, bobSees] = [{ textContent: "" }, { textContent: "" }];
  const shown = ({ textContent }) => textContent.split(", ");

  const getToken = () => sign({ sub: "ada", name: "Ada" });
  const client = new SkeinClient(fleet.edges[0].socket, { transport: WebSocket, getToken });
  t.after(() => client.close());
  client.connect();
  run("docs/presence.md", "agents.onChange(", { client, output: adaSees });

  const [{ Presence, Socket }] = Object.values(versions);
  const params = { token: sign({ sub: "bob", name: "Bob" }) };
  const socket = new Socket(fleet.edges[0].socket, { transport: WebSocket, params });
  t.after(() => socket.disconnect());
  socket.connect();
  run("docs/presence.md", "presence.onSync(", { socket, Presence, output: bobSees });

  for (const output of [adaSees, bobSees]) {
    await eventually("both users", () => shown(output).includes("Ada (free)") && shown(output).includes("Bob (free)"));
  }

  await client.close();
  await eventually("Ada's leave", () => !shown(bobSees).includes("Ada (free)"));
});

test("SkeinClient gets the id of its socket", async (t) => {
  const client = new SkeinClient(fleet.edges[0].socket, { transport: WebSocket });
  t.after(() => client.close());
  client.connect();

  const scope = { room: client.join("chat:1") };
  const { connection_id } = await run("docs/backends.md", 'send("skein:connection"', scope, "connection_id");
  assert.match(connection_id, /^\S+\/\S+$/);
});

/** cable forwards connections to an address. Its offline breaks them, and refuses new ones while a function runs. */
async function cable(t, address) {
  const sockets = new Set();
  let broken = false;
  const server = createServer((near) => {
    if (broken) return near.destroy();
    const far = connect(...address.split(":").reverse());
    for (const [end, other] of [[near, far], [far, near]]) {
      sockets.add(end);
      end.on("error", () => {}).on("close", () => other.destroy()).pipe(other);
    }
  }).listen(0, host);
  await once(server, "listening");
  const offline = async (meanwhile) => {
    broken = true;
    sockets.forEach((socket) => socket.destroy());
    await meanwhile?.();
    broken = false;
  };
  t.after(() => offline(() => server.close()));
  return { address: `${host}:${server.address().port}`, offline };
}

test("Supabase: a public channel, and a private one with the login of another client", async (t) => {
  const clients = [];
  t.after(() => Promise.all(clients.map((client) => client.removeAllChannels())));
  const edge = await cable(t, fleet.edges[0].host);
  const create = (_, key, options) => {
    clients.push(createClient(`http://${edge.address}`, key, { ...options, realtime: { transport: WebSocket, reconnectAfterMs: () => 10 } }));
    return clients.at(-1);
  };
  const joined = (client) => client.getChannels()[0].state === "joined";
  const seen = [];
  const show = (...args) => seen.push(args);
  const { supabase } = run("docs/supabase.md", "any key", { createClient: create, show }, "supabase");
  for (const x of [1, 2]) {
    await eventually("the join", () => joined(supabase));
    await fleet.publish("realtime:lobby", "cursor", { x });
    await eventually("the broadcast", () => seen.length);
    assert.deepEqual(seen.splice(0).map(([{ payload }]) => payload), [{ x }]);
    await edge.offline(() => eventually("the end of the connection", () => !joined(supabase)));
  }

  const session = { access_token: sign({ sub: "ada", topics: ["realtime:*"] }) };
  t.mock.method(supabase.auth, "getSession", async () => ({ data: { session } }));
  const { live } = run("docs/supabase.md", "accessToken", { createClient: create, supabase, key: "key" }, "live");
  await fleet.publish("realtime:room:1@private", "message", { id: 1 });
  run("docs/supabase.md", "replay:", { supabase: live, show });
  await eventually("the replay", () => seen.length);
  assert.deepEqual(seen.splice(0), [[{ id: 1 }, true]]);
  await edge.offline(() => fleet.publish("realtime:room:1@private", "message", { id: 2 }));
  await eventually("the missed message", () => seen.at(-1)?.[0].id === 2);
  assert.deepEqual(seen, [[{ id: 1 }, true], [{ id: 2 }, true]]); // every join has the same since
});

/** backend returns a Node client, its cable, and a function that waits for its nth subscription. */
async function backend(t) {
  const router = await cable(t, fleet.routers[0].grpc);
  const skein = new Backend([router.address]);
  t.after(() => skein.close());
  const onSubscribed = t.mock.fn();
  const subscribe = skein.subscribe.bind(skein);
  skein.subscribe = (options) => subscribe({ ...options, onSubscribed });
  return { skein, router, subscribed: (n) => eventually("the subscription", () => onSubscribed.mock.callCount() >= n) };
}

for (const page of ["clients/node/README.md", "docs/backends.md"]) {
  test(`Node publishes, subscribes, and learns of a loss: ${page}`, async (t) => {
    const { skein, router, subscribed } = await backend(t);
    const seen = [];
    const stand = Object.assign(function () { return skein; }, { fromEnv: () => skein });
    const ended = run(page, "skein.publish", { Client: stand, console: { log: (...args) => seen.push(args) } });
    const failed = assert.rejects(ended, { code: "DATA_LOSS" });
    await subscribed(1);
    await publish(1);
    await eventually("the message", () => seen.length >= 1);
    await router.offline(() => publish(2));
    await failed;
    assert.deepEqual(seen, [["room:1", "message", { id: 1 }]]);
  });
}

test("Node receives what it missed, and reloads after a gap", async (t) => {
  const { skein, router, subscribed } = await backend(t);
  const [ids, reloads] = [[], []];
  const ended = run("clients/node/README.md", "loadCursor", { skein, loadCursor: () => "", save: ({ payload }) => ids.push(payload.id), reload: (topic) => reloads.push(topic) });
  await subscribed(1);
  await router.offline(() => publish(1, 2));
  await eventually("the missed messages", () => ids.length >= 2);
  assert.deepEqual([ids, reloads], [[1, 2], []]);
  await router.offline(() => publish(3, 4, 5));
  await eventually("the gap", () => reloads.length);
  skein.close();
  await ended;
  assert.deepEqual(reloads, ["room:1"]);
});
