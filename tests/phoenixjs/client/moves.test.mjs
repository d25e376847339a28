// Which closes real edges announce, and how each kind of client returns. tests/clients/move-costs.mjs has the costs.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { SkeinClient, backoff, follow } from "../../../clients/js/index.js";
import { Browser } from "../lib/browser.mjs";
import { newest, versions } from "../lib/client.mjs";
import { Fleet, Process, addresses, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { eventually } from "../lib/wait.mjs";

globalThis.XMLHttpRequest = XMLHttpRequest;
const config = "{sse: true, namespaces: [{topics: feed, join: open, push: relay, history: {size: 10}}]}";
const drain = async ({ id, other, presence }) => {
  const command = (...args) => run("skein", [...args, "--presence", presence]);
  const hasReported = (top) => top.includes(id) && top.includes(other);
  await eventually("the reports of both edges", async () => hasReported(await command("top", "--once")));
  await command("drain", id, "--detach");
};

async function startFleet(t, options) {
  const fleet = new Fleet({ routers: 1, presence: 0, config, ...options });
  t.after(() => fleet.stop());
  return fleet.start();
}

const startEdge = (...edge) => async (t) => {
  const fleet = await startFleet(t, { presence: 1, edges: 2, edge }); // presence does not drain the last edge
  return Object.assign(fleet.edges[0], { other: fleet.edges[1].id, presence: fleet.presence[0].grpc });
};

async function startOnlyServer(t) {
  const [host, admin] = await addresses(2);
  const others = ["grpc", "http", "presence-grpc", "dashboard"].map((name) => `--${name}=127.0.0.1:0`);
  const rules = ["--api-keys=[]", "--namespaces", "[{topics: feed, join: open, push: deny}]"];
  const flags = ["--listen", host, "--admin", admin, ...rules, ...others];
  const server = new Process("serve", "skein", ["serve", ...flags], admin);
  t.after(() => server.stop());
  await server.start();
  return Object.assign(server, { host });
}

/** record opens a socket. Its promise ended has all events, and then the close. */
async function record(host, query) {
  const socket = new WebSocket(`ws://${host}/socket/websocket?vsn=2.0.0${query}`);
  const events = [];
  socket.on("message", (data) => events.push(JSON.parse(data)[3]));
  await once(socket, "open");
  socket.send('[null,"1","phoenix","heartbeat",{}]');
  await eventually("the reply", () => events.includes("phx_reply"));
  return { ended: once(socket, "close").then(([code, reason]) => [...events, `${code} ${reason}`].join()) };
}

for (const [name, start, end, announcement] of [
  ["an edge that stops", startEdge(), (edge) => edge.stop(), "skein:move,"],
  ["an edge that drains", startEdge(), drain, "skein:move,"],
  ["a drain without a spread", startEdge("--drain-spread", "0s"), drain, ""],
  ["the only server, when it stops,", startOnlyServer, (server) => server.stop(), ""],
]) {
  test(`${name} ${announcement ? "announces" : "does not announce"} its close`, async (t) => {
    const server = await start(t);
    const [stock, own] = [await record(server.host, ""), await record(server.host, "&_skein_identify=1")];
    await end(server);
    assert.equal(await stock.ended, "phx_reply,1012 drain");
    assert.equal(await own.ended, `skein:user,phx_reply,${announcement}1012 drain`);
  });
}

/** joinFeed also runs in the browser. It returns the numbers that arrive, and the closes of a Socket. */
function joinFeed(client, socket) {
  const seen = [];
  socket?.onClose(({ code, reason }) => code === 1012 && seen.push(reason));
  client.join("feed", { onLoad: () => seen.push("load") }).on("entry", ({ n }) => seen.push(n));
  client.connect();
  return seen;
}

test("each kind of client returns at once, and misses nothing", async (t) => {
  const fleet = await startFleet(t, { edges: 2 });
  let serving = fleet.edges[0];
  const proxy = await new Proxy(() => [serving.host], { webSockets: true }).start();
  t.after(() => proxy.stop());

  const browser = await new Browser().start();
  t.after(() => browser.stop());
  const page = await browser.page(`${proxy.url}/readyz`);
  const files = ["../../../clients/js/index.js", "../node_modules/phoenix/priv/static/phoenix.mjs"];
  await page.evaluate(async ([texts, join]) => {
    const urls = texts.map((text) => URL.createObjectURL(new Blob([text], { type: "text/javascript" })));
    const [skein, phoenix] = await Promise.all(urls.map((url) => import(url)));
    Math.random = () => 1000;
    const socket = new phoenix.Socket("/socket", skein.backoff);
    const open = new Function(`return ${join}`)();
    window.seen = [open(new skein.SkeinClient("/socket")), open(new skein.SkeinClient(socket), socket)];
  }, [files.map((file) => readFileSync(new URL(file, import.meta.url), "utf8")), String(joinFeed)]);

  t.mock.method(Math, "random", () => 1000); // a pause would outlast the test
  const errors = [];
  const open = (target, options) => {
    const client = new SkeinClient(target, { onError: (error) => errors.push(error), ...options });
    t.after(() => client.close());
    return joinFeed(client, target.onClose && target);
  };
  const { LongPoll, Socket } = newest;
  const sockets = Object.values(versions).map((phoenix) => {
    return open(new phoenix.Socket(proxy.socket, { ...backoff, transport: WebSocket }));
  });
  const others = [
    open(proxy.socket, { transport: WebSocket }),
    open(new Socket(proxy.socket, { ...backoff, transport: LongPoll })),
    [],
  ];
  const streamed = others.at(-1);
  const listeners = { entry: ({ payload }) => streamed.push(payload.n) };
  t.after(follow(`${proxy.url}/socket/sse?topic=feed`, null, listeners, { onLoad: () => streamed.push("load") }).close);

  const all = async () => [...sockets, ...others, ...(await page.evaluate(() => window.seen))];
  const allHave = (last) => eventually(`all have ${last}`, async () => (await all()).every((s) => s.at(-1) === last));
  await allHave("load");
  await fleet.publish("feed", "entry", { n: 1 });
  await allHave(1);

  serving = fleet.edges[1];
  await fleet.edges[0].stop();
  await fleet.publish("feed", "entry", { n: 2 });
  await allHave(2);

  const [withClose, plain] = ["load,1,drain,2", "load,1,2"];
  const wanted = [...sockets.map(() => withClose), ...others.map(() => plain), plain, withClose];
  assert.deepEqual((await all()).map(String), wanted);
  assert.deepEqual([errors, browser.complaints.filter((text) => text.startsWith("exception"))], [[], []]);
});

test("a Socket keeps the pause of its own reconnectAfterMs", async (t) => {
  const [edge] = (await startFleet(t, { edges: 1 })).edges;
  let attempts = 0;
  function transport(url) {
    attempts++;
    return new WebSocket(url);
  }
  const options = { transport, reconnectAfterMs: () => 600_000 };
  const client = new SkeinClient(new newest.Socket(edge.socket, options));
  t.after(() => client.close());
  const seen = joinFeed(client);
  await eventually("the join", () => seen.length > 0);

  await edge.stop();
  await eventually("the close", () => client.state === "waiting");
  assert.equal(attempts, 1);
});
