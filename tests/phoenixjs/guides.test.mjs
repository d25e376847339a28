// Runs the JavaScript of the guides as it is printed, and breaks the connections of phoenix.js.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { createClient } from "@supabase/supabase-js";
import WebSocket from "ws";
import { authenticate, backoff, resume } from "../../clients/js/index.js";
import { Client, Member, versions } from "./client.mjs";
import { Fleet } from "./fleet.mjs";
import { keyFile, sign } from "./signed.mjs";
import { eventually } from "./wait.mjs";

const fleet = new Fleet({
  routers: 1, edges: 1, config: `
supabase: true
token_keys: ${keyFile}
namespaces:
  - {topics: "room:*", history: {size: 2}}
  - {topics: "realtime:*", history: {size: 2}}
  - {topics: agents, join: token, presence: {key: claims.sub, meta: [status], update: [status]}}
`,
});
before(() => fleet.start());
after(() => fleet.stop());

/** run executes the block of a page that contains a text. scope replaces its imports; result names its variables. */
function run(page, text, scope, result = "") {
  const blocks = readFileSync(new URL(`../../${page}`, import.meta.url), "utf8").matchAll(/```js\n(.*?)```/gs);
  const code = [...blocks].map((match) => match[1]).find((block) => block.includes(text));
  assert.ok(code, `${page} has no block with ${text}`);
  return new Function(...Object.keys(scope), `${code.replace(/^import .*$/gm, "")}\nreturn { ${result} }`)(...Object.values(scope));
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

  test(`README: ${version}`, async (t) => {
    const seen = [];
    const { room } = run("README.md", "new Socket", { Socket: sockets(t), console: { log: (payload) => seen.push(payload) } }, "room");
    await eventually("the own message", () => seen.length);
    await offline(room);
    await publish(1);
    await eventually("the next message", () => seen.length > 1);
    assert.deepEqual(seen, [{ text: "hello" }, { id: 1 }]);
  });

  test(`resuming without the package: ${version}`, async (t) => {
    const reload = t.mock.fn();
    const { room } = run("docs/never-miss-a-message.md", "let cursor", { socket: sockets(t)(), reload }, "room");
    const { seen } = new Member(room, ["message"]);
    await resumes(room, reload, () => seen.map(([, { id }]) => id));
  });

  test(`resuming with the package: ${version}`, async (t) => {
    const ids = [];
    const fetch = t.mock.fn(async () => Response.json([]));
    const document = { getElementById: () => null, createElement: () => ({}), querySelector: () => ({ append: ({ id }) => ids.push(id) }) };
    const { room } = run("clients/js/README.md", "onLoad", { Socket: sockets(t), backoff, resume, fetch, document }, "room");
    await resumes(room, fetch, () => ids);
  });

  test(`a token, a status and the id of the socket: ${version}`, async (t) => {
    const socket = sockets(t)();
    await eventually("the socket is open", () => socket.isConnected());
    await new Promise((resolve) => socket.disconnect(resolve));
    run("docs/tokens.md", "authenticate(", { socket, authenticate, freshToken: () => sign({ sub: version }) });
    const { channel } = run("docs/rules.md", "skein:presence", { socket }, "channel");
    const presence = new phoenix.Presence(channel);
    const ids = new Set();
    for (const count of [1, 2]) {
      await eventually("the status", () => !presence.inPendingSyncState() && presence.state[version]?.metas.every(({ status }) => status === "busy"));
      run("docs/rules.md", "skein:connection", { channel, remember: (id) => ids.add(id) });
      await eventually("a new id", () => ids.size === count);
      await offline(channel);
    }
  });
}

test("Supabase: a public channel, and a private one with the login of another client", async (t) => {
  const create = (_, key, options) => {
    const client = createClient(fleet.edges[0].url, key, { ...options, realtime: { transport: WebSocket, reconnectAfterMs: () => 10 } });
    t.after(() => client.removeAllChannels());
    return client;
  };
  const seen = [];
  const show = (...args) => seen.push(args);
  const { supabase } = run("docs/supabase.md", "any key", { createClient: create, show }, "supabase");
  await eventually("the join", () => supabase.getChannels()[0].state === "joined");
  await fleet.publish("realtime:lobby", "cursor", { x: 1 });
  await eventually("the broadcast", () => seen.length);
  assert.deepEqual(seen.pop()[0].payload, { x: 1 });

  const session = { access_token: sign({ sub: "ada", topics: ["realtime:*"] }) };
  t.mock.method(supabase.auth, "getSession", async () => ({ data: { session } }));
  const { live } = run("docs/supabase.md", "accessToken", { createClient: create, supabase, key: "key" }, "live");
  await fleet.publish("realtime:room:1@private", "message", { id: 1 });
  run("docs/never-miss-a-message.md", "supabase.channel", { supabase: live, show });
  await eventually("the replay", () => seen.length);
  assert.deepEqual(seen, [[{ id: 1 }, true]]);
});
