// What an edge does with the pushes and the rights of a client whose connection begins or ends.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { after, before, describe, test } from "node:test";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { Client, newest, newestVersion, versions } from "../lib/client.mjs";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { eventually } from "../lib/wait.mjs";

globalThis.XMLHttpRequest = XMLHttpRequest;
const phoenix = newest;
const transports = { websocket: WebSocket, longpoll: phoenix.LongPoll };
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const range = (n) => [...Array(n).keys()];

// The backend records the calls of each topic. A call waits while its user or topic has a gate.
const calls = new Map();
const gates = new Map();
const banned = new Set();
const callsOf = (key) => calls.get(key) ?? calls.set(key, []).get(key);

function gate(key) {
  let open;
  gates.set(key, new Promise((resolve) => (open = resolve)));
  return open;
}

const methods = {
  async "/connect"({ params: { user }, connection_id }) {
    const response = banned.has(user) ? { rejection: {} } : { user };
    callsOf(user).push(connection_id);
    await gates.get(user);
    return response;
  },
  async "/push"({ caller: { topic }, payload }) {
    callsOf(topic).push(payload.n);
    await gates.get(topic);
    return { reply: {}, broadcasts: [{ event: { name: "stored", payload } }] };
  },
  async "/leave"({ caller: { topic } }) {
    callsOf(topic).push("leave");
    await gates.get("leaves");
    return {};
  },
};
const backend = http.createServer(async (request, response) => {
  const body = JSON.parse(Buffer.concat(await request.toArray()));
  response.setHeader("content-type", "application/json").end(JSON.stringify((await methods[request.url]?.(body)) ?? {}));
});

let fleet;
before(async () => {
  await once(backend.listen(0, host), "listening");
  const handler = `http://${host}:${backend.address().port}`;
  const config = `
api_keys: []
connect: open
connect_handler: ${handler}
connect_timeout: 60s
supabase: true
mounts: [{path: /private, connect: handler}, {path: /realtime/v1, connect: handler}]
namespaces:
  - {topics: "room:*", join: open, push: handler, handler: "${handler}", timeout: 60s}
  - {topics: "*", join: open, push: relay}
`;
  fleet = await new Fleet({ routers: 1, presence: 0, edges: 2, http: true, config, edge: ["--max-pending-pushes", "4", "--max-joins", "3000", "--drain-spread", "2s", "--drain-calls", "60s"] }).start();
});
after(async () => {
  await fleet.stop();
  backend.close().closeAllConnections();
});

const kick = (...flags) => run("skein", ["kick", ...flags, "--router", fleet.routers[0].grpc]);

function connect(t, url, options) {
  const client = new Client(phoenix, url, options);
  t.after(() => client.close());
  return client;
}

// joined returns a plain WebSocket that has joined the topics.
async function joined(t, edge, topics) {
  const socket = new WebSocket(`${edge.socket}/websocket?vsn=2.0.0`);
  t.after(() => socket.terminate());
  await once(socket, "open");
  let replies = 0;
  socket.on("message", () => replies++);
  for (const topic of topics) socket.send(JSON.stringify(["1", "1", topic, "phx_join", {}]));
  await eventually("the joins", () => replies === topics.length);
  return socket;
}

describe("a user who is banned while the connect handler responds", () => {
  for (const [name, transport] of Object.entries(transports)) {
    for (const by of ["--user", "--connection"]) {
      test(`does not stay connected over ${name}, with ${by}`, async (t) => {
        const user = `${name}${by}`;
        const respond = gate(user);
        const client = connect(t, `ws://${fleet.edges[1].host}/private`, { transport, params: { user } });
        await eventually("the call", () => callsOf(user).length === 1);
        banned.add(user);
        await kick(by, by === "--user" ? user : callsOf(user)[0]);
        respond();
        await eventually("the handler is asked again", () => callsOf(user).length > 1);
        await eventually("the end", () => !client.socket.isConnected());
      });
    }
  }

  test("publishes no broadcast over HTTP", async () => {
    const respond = gate("poster");
    const body = JSON.stringify({ messages: [{ topic: "lobby", event: "say", payload: {} }] });
    const post = (user) => fetch(`${fleet.edges[1].url}/realtime/v1/api/broadcast?user=${user}`, { method: "POST", headers: { "content-type": "application/json" }, body });
    const responses = [post("poster"), post("other")];
    await eventually("the call", () => callsOf("poster").length === 1);
    await kick("--user", "poster");
    respond();
    assert.deepEqual((await Promise.all(responses)).map(({ status }) => status), [403, 202]);
  });
});

test("a prefix closes the channels of a user in its topics", async (t) => {
  const as = (user) => connect(t, `ws://${fleet.edges[1].host}/private`, { params: { user } });
  const [bob, ada] = [as("bob"), as("ada")];
  const members = await Promise.all([bob.join("ai:main:1"), bob.join("ai:main:2"), bob.join("ai:other"), ada.join("ai:main:1")]);
  assert.match(await kick("--topic", "ai:main:*", "--user", "bob"), /Closed 2 channels/);
  await Promise.all(members.slice(2).map((member) => member.push("say", {})));
  assert.deepEqual(members.map(({ closed }) => closed), [1, 1, 0, 0]);
});

// More pushes than --max-pending-pushes, so that the edge has stopped reading.
const pushes = range(20);
const push = (socket, topic, n) => socket.send(JSON.stringify(["1", `${n}`, topic, "say", { n }]));

describe("a handler receives all pushes and then the leave", () => {
  const endings = {
    "a close frame": (socket) => socket.close(),
    "the end of TCP": (socket) => socket._socket.end(),
    "a reset": (socket) => socket._socket.resetAndDestroy(),
    "a stop of the edge": async (socket) => {
      fleet.edges[0].stop();
      await once(socket, "close");
      await sleep(1500); // longer than an edge without calls needs to stop
    },
  };
  for (const [name, end] of Object.entries(endings)) {
    test(`after ${name}`, async (t) => {
      const topic = `room:${name}`;
      const reader = await connect(t, fleet.edges[1].socket).join(topic, ["stored"]);
      const socket = await joined(t, fleet.edges[0], [topic]);
      const respond = gate(topic);
      for (const n of pushes) push(socket, topic, n);
      await eventually("the first push", () => callsOf(topic).length > 0);
      await end(socket);
      respond();
      await eventually("the leave", () => callsOf(topic).includes("leave"));
      assert.deepEqual(callsOf(topic), [...pushes, "leave"]);
      assert.deepEqual((await reader.sees(pushes.length)).map(([, { n }]) => n), pushes);
    });
  }
  after(() => fleet.edges[0].restart());
});

test("a ban ends the pushes that a closed socket has left behind", async (t) => {
  const topic = "room:spam";
  const client = connect(t, `ws://${fleet.edges[1].host}/private`, { params: { user: "spammer" } });
  const member = await client.join(topic);
  const respond = gate(topic);
  for (const n of range(3)) member.channel.push("say", { n }).cancelTimeout();
  await eventually("the first push", () => callsOf(topic).length > 0);
  const closed = once(client.socket.conn, "close");
  client.close();
  await closed;
  await kick("--user", "spammer");
  respond();
  await eventually("the leave", () => callsOf(topic).includes("leave"));
  assert.deepEqual(callsOf(topic), [0, "leave"]);
});

test("a handler receives every leave of a mass disconnect, also if the edge stops", async (t) => {
  const topics = range(2500).map((n) => `room:mass${n}`);
  const socket = await joined(t, fleet.edges[0], topics);
  const respond = gate("leaves");
  socket.terminate();
  await eventually("the first leave", () => topics.some((topic) => callsOf(topic).length > 0));
  const restarted = fleet.edges[0].restart();
  await sleep(1500); // longer than an edge without calls needs to stop
  respond();
  await restarted;
  assert.equal(topics.filter((topic) => callsOf(topic).length === 1).length, topics.length);
});

describe("a long-poll client that pushes all the time", () => {
  for (const version of ["1.7.14", newestVersion]) {
    test(`loses nothing in a drain, with phoenix.js ${version}`, async (t) => {
      let targets = [fleet.edges[0].host];
      const proxy = await new Proxy(() => targets).start();
      t.after(() => proxy.stop());
      const topic = `chat:${version}`;
      const reader = await connect(t, fleet.edges[1].socket).join(topic, ["say"]);
      const client = new Client(versions[version], proxy.socket, { transport: versions[version].LongPoll });
      t.after(() => client.close());
      const writer = await client.join(topic);
      targets = [fleet.edges[1].host]; // as a load balancer does before a drain
      let sent = 0;
      const pushing = setInterval(() => writer.channel.push("say", { n: sent++ }).cancelTimeout(), 5);
      t.after(() => clearInterval(pushing));
      await fleet.edges[0].restart();
      await eventually("the second join", () => writer.joins === 2);
      clearInterval(pushing);
      await eventually("the last push", () => reader.seen.at(-1)?.[1].n === sent - 1);
      assert.deepEqual(reader.seen.map(([, { n }]) => n), range(sent));
    });
  }
});
