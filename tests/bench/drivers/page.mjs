// Measures the JavaScript client and phoenix.js for the row trips-page. The arguments are a folder with the source of
// Skein, the URL of the distant app, and that of a near HTTP API. Commands get the URL of the distant edges.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import path from "node:path";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { serve, timed } from "./commands.mjs";

const require = createRequire(new URL("../../phoenixjs/", import.meta.url));
const WebSocket = require("ws");
const phoenix = require("phoenix-1.8.17"); // the client of the last release works with no later one

const [source, app, api] = process.argv.slice(2);
const { SkeinClient, follow, resume } = await import(pathToFileURL(path.join(source, "clients/js/index.js")));
const mountOf = (edges) => `${edges.replace("http", "ws")}/socket`;

let topics = 0;
const newTopic = (namespace) => `${namespace}:${++topics}`;

async function get(route) {
  const response = await fetch(app + route);
  assert.ok(response.ok, `${route}: ${response.status}`);
  return response.json();
}

/** loadPage returns a token. Afterwards two connections to the app are open, as in a page that has just loaded. */
async function loadPage() {
  const [token] = await Promise.all([get("/token"), get("/items")]);
  await nextTurn(); // fetch frees a connection after its response
  return token;
}

function connect(edges, getToken = () => get("/token")) {
  const client = new SkeinClient(mountOf(edges), { transport: WebSocket, expectedUser: "ada", getToken });
  client.connect();
  return client;
}

/** until waits for a condition of a channel or a query. */
const until = (handle, condition) => new Promise((resolve) => handle.onChange(() => condition(handle) && resolve()));
const joined = (channel) => until(channel, ({ state }) => state === "joined");

/** replied waits for a join or a push of phoenix.js. */
const replied = (push) => new Promise((resolve, reject) => push.receive("ok", resolve).receive("error", reject));

function query(client, options) {
  const result = client.query(newTopic("kept"), { load: () => get("/items"), ...options });
  return until(result, ({ data }) => data);
}

/** inNewPage measures an action that connects its own client. */
async function inNewPage(edges, action) {
  const token = await loadPage();
  let client;
  const took = await timed(() => action((getToken) => (client = connect(edges, getToken)), token));
  await client.close();
  return took;
}

/** inOpenPage measures an action of a client that has joined a topic. */
async function inOpenPage(edges, action) {
  await loadPage();
  const client = connect(edges);
  const channel = client.join(newTopic("kept"));
  await joined(channel);

  const took = await timed(() => action(client, channel));
  await client.close();
  return took;
}

/** withLongPoll measures the join of a new socket, and then a push. */
async function withLongPoll(edges) {
  const token = await loadPage();
  const socket = new phoenix.Socket(mountOf(edges), { transport: phoenix.LongPoll, params: { token } });
  const channel = socket.channel(newTopic("kept"));
  const join = await timed(() => {
    socket.connect();
    return replied(channel.join());
  });

  await sleep(join); // the next poll has then reached the edge
  const push = await timed(() => replied(channel.push("bench", {})));
  socket.disconnect();
  return { join, push };
}

/** The clients of a move. Each calls a listener for its messages, and returns a function that ends it. */
const movers = {
  client({ edges, topic }, listener) {
    const client = connect(edges);
    client.join(topic).on("bench", listener);
    return () => client.close();
  },
  phoenix({ edges, token, topic }, listener) {
    const socket = new phoenix.Socket(mountOf(edges), { transport: WebSocket, params: { token } });
    const channel = socket.channel(topic);
    resume(channel, { onGap: () => assert.fail("messages were lost") });
    channel.on("bench", listener);
    socket.connect();
    channel.join();
    return () => socket.disconnect();
  },
  follow({ edges, topic }, listener) {
    const stream = follow(`${edges}/socket/sse?topic=${topic}`, () => get("/token"), { bench: listener });
    return () => stream.close();
  },
};

/** @type {{kind: string, latest?: number, gap: number, close(): unknown}[]} */
const moving = [];
let publisher;

/** allReceive waits until each client of the move has received a further message. */
async function allReceive() {
  const began = performance.now();
  while (!moving.every(({ latest }) => latest > began)) await sleep(50);
}

await serve({
  async fetch() {
    await loadPage();
    return timed(() => get("/items"));
  },
  firstQuery: (edges) => inNewPage(edges, (open) => query(open())),
  firstQueryAtOnce: (edges) => inNewPage(edges, (open) => query(open(), { loadEarly: true })),
  laterQuery: (edges) => inOpenPage(edges, (client) => query(client)),
  connect: (edges) => inNewPage(edges, (open, token) => joined(open(() => token).join(newTopic("kept")))),

  async follow(edges) {
    const token = await loadPage();
    let stream;
    const took = await timed(() => new Promise((resolve) => {
      stream = follow(`${edges}/socket/sse?topic=${newTopic("kept")}`, () => token, { "skein:joined": resolve });
    }));
    stream.close();
    return took;
  },

  connectLongPoll: async (edges) => (await withLongPoll(edges)).join,
  pushLongPoll: async (edges) => (await withLongPoll(edges)).push,

  presence: (edges) => inOpenPage(edges, (client) => {
    const channel = client.join(newTopic("listed"), { params: { user_id: "ada" } });
    return until(channel, ({ presence }) => presence.length > 0);
  }),
  send: (edges) => inOpenPage(edges, (_, channel) => {
    return Promise.all(Array.from({ length: 20 }, () => channel.send("bench", {})));
  }),

  // The user has gained a right since the page got its token.
  async renew(edges) {
    let rights = "";
    const client = connect(edges, () => get(`/token${rights}`));
    await joined(client.join(newTopic("kept")));
    await sleep(1100); // the client would take a younger token for the newest
    await loadPage();

    const topic = newTopic("private");
    rights = `?topic=${topic}`;
    const took = await timed(() => joined(client.join(topic, { onError() {} })));
    await client.close();
    return took;
  },

  // Five clients of each kind receive a message every 20 ms.
  async beginMove(edges) {
    const token = await loadPage();
    const topic = newTopic("busy");
    for (const kind of Object.keys(movers).flatMap((kind) => Array(5).fill(kind))) {
      const mover = { kind, gap: 0 };
      mover.close = movers[kind]({ edges, token, topic }, () => {
        const now = performance.now();
        mover.gap = Math.max(mover.gap, now - (mover.latest ?? now));
        mover.latest = now;
      });
      moving.push(mover);
    }

    const body = JSON.stringify({ topic, event: "bench", payload: {} });
    publisher = setInterval(async () => {
      const response = await fetch(`${api}/v1/publish`, { method: "POST", body });
      assert.ok(response.ok, await response.text());
    }, 20);
    const took = await timed(allReceive);
    for (const mover of moving) mover.gap = 0; // so many connects can delay this process
    return took;
  },

  async endMove() {
    await sleep(2000); // the last messages of the old edge are still on their way
    const took = await timed(allReceive);
    clearInterval(publisher);
    await Promise.all(moving.map(({ close }) => close()));
    return took;
  },

  gap(kind) {
    const gaps = moving.filter((mover) => mover.kind === kind).map(({ gap }) => gap).sort((a, b) => a - b);
    return gaps[gaps.length >> 1];
  },
});
