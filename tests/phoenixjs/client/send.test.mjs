// send of clients/js with real processes. The tests with faults are small by default:
//
//   SKEIN_SENDERS=100 SKEIN_PAUSE=5000 node --test send.test.mjs
//
// SKEIN_PAUSE is the time between two faults in milliseconds. With SKEIN_EARLIER_ROUTERS or
// SKEIN_EARLIER_EDGES, the folder of a release, every second one of these processes runs that release.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import path from "node:path";
import { json } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { resume, send } from "../../../clients/js/index.js";
import { Client, versions } from "../lib/client.mjs";
import { binaries, Fleet, host, run } from "../lib/fleet.mjs";
import { startRedis } from "../lib/redis.mjs";
import { eventually, within } from "../lib/wait.mjs";

globalThis.XMLHttpRequest ??= XMLHttpRequest;
const { SKEIN_SENDERS: senders = 8, SKEIN_PAUSE: pause = 300, SKEIN_EARLIER_ROUTERS: earlierRouters, SKEIN_EARLIER_EDGES: earlierEdges } = process.env;
const interval = 50; // between two messages of a client, if the machine keeps up
const maxWaiting = process.env.SKEIN_SENDERS ? Infinity : 50; // messages of a client, so that a slow machine sends fewer
const options = { timeout: 10_000, reconnectAfterMs: (tries) => Math.min(50 * 2 ** tries, 20_000), rejoinAfterMs: () => 200 };

// The handler broadcasts each push, and replies with its key.
const handler = http.createServer(async (request, response) => {
  const { event, payload, binary, key } = await json(request).catch(() => ({}));
  if (request.url !== "/push") return response.writeHead(204).end();
  if (event === "crash") return response.writeHead(500).end();
  if (event === "spam") return response.end(JSON.stringify({ rejection: { reason: "spam" } }));
  response.end(JSON.stringify({ reply: { response: { key } }, broadcasts: [{ event: { name: event, payload, binary } }] }));
});
before(() => once(handler.listen(0, host), "listening"));
after(() => handler.close().closeAllConnections());

const config = (store = "memory") => JSON.stringify({
  history_store: store, move_spread: "1s", weight_wait: "100ms", drain_cooldown: "100ms", reconnect_wait: "1s",
  namespaces: [{ topics: "relayed:*", join: "open", push: "relay" }, { topics: "handled:*", join: "open", push: "handler", handler: `http://${host}:${handler.address().port}` }]
    .map((namespace) => ({ ...namespace, history: { size: 10_000, bytes: "8MiB", ttl: "10m" } })),
});

/** Network connects each client to the next edge. */
class Network {
  #connections = new Set();
  #next = 0;

  async start(t, edges) {
    const server = net.createServer({ noDelay: true }, (client) => {
      const [address, port] = edges[this.#next++ % edges.length].host.split(":");
      const connection = { client, edge: net.connect({ host: address, port, noDelay: true }) };
      this.#connections.add(connection);
      client.pipe(connection.edge).pipe(client);
      for (const end of [client, connection.edge]) end.on("error", () => this.#close(connection));
      client.on("close", () => this.#close(connection));
    });
    await once(server.listen(0, host), "listening");
    t.after(() => (server.close(), this.#connections.forEach((connection) => this.#close(connection))));
    this.socket = `ws://${host}:${server.address().port}/socket`;
    return this;
  }

  #close(connection) {
    this.#connections.delete(connection);
    connection.client.destroy();
    connection.edge.destroy();
  }

  /** cut loses all replies until during has ended, and then breaks the connections. */
  async cut(during) {
    const all = [...this.#connections];
    for (const { edge } of all) edge.unpipe().resume();
    await during();
    for (const connection of all) this.#close(connection);
  }
}

function connect(t, url, phoenix, longPoll) {
  const client = new Client(phoenix, url, { ...options, transport: longPoll ? phoenix.LongPoll : WebSocket });
  t.after(() => (client.socket.channels.forEach((channel) => channel.leave()), client.close()));
  return client;
}

describe("one fleet", { concurrency: true }, () => {
  let fleet;
  before(async () => (fleet = await new Fleet({ routers: 2, presence: 0, config: config() }).start()));
  after(() => fleet.stop());

  for (const [version, phoenix] of Object.entries(versions)) {
    for (const [longPoll, kind] of [false, true].flatMap((longPoll) => [[longPoll, "relayed"], [longPoll, "handled"]])) {
      test(`${version}, ${longPoll ? "long-poll" : "WebSocket"}, ${kind}`, async (t) => {
        const topic = `${kind}:${version}-${longPoll}`;
        const reader = await connect(t, fleet.edges[1].socket, versions["1.8.16"]).join(topic, ["m"]);
        const network = await new Network().start(t, fleet.edges);
        const channel = connect(t, network.socket, phoenix, longPoll).socket.channel(topic);
        const early = send(channel, "m", { n: 1 }, { key: "first" });
        channel.join();
        assert.deepEqual(await within("the first reply", early), kind === "handled" ? { key: "first" } : {});

        const repeated = [];
        await network.cut(async () => {
          repeated.push(send(channel, "m", Uint8Array.of(2, 255), { key: "zwölf" }), send(channel, "m", { n: 3 }));
          await reader.sees(3);
        });
        await within("the repetitions", Promise.all(repeated));
        if (kind === "handled") {
          const refused = await within("the errors", Promise.allSettled([send(channel, "spam"), send(channel, "crash")]));
          assert.deepEqual(refused.map(({ reason }) => reason?.reason), ["spam", "channel_crash"]);
        }
        const [large, next] = [send(channel, "m", { text: "x".repeat(1 << 20) }), send(channel, "m", { n: 4 })];
        await assert.rejects(within("the rejection", large), { reason: "message too large" });
        await next;
        await eventually("the last message", () => reader.seen.at(-1)[1].n === 4);
        assert.deepEqual(reader.seen.map(([, payload]) => payload.n ?? [...new Uint8Array(payload)]), [1, [2, 255], 3, 4]);
      });
    }
  }
});

/** Sender sends numbers to a room with one other client, and checks the numbers of both. */
class Sender {
  sent = 0;
  confirmed = 0;
  received = new Map(); // by sender: a set of numbers, and the highest one

  constructor(t, network, id, totals) {
    const room = id >> 1;
    Object.assign(this, { id, totals });
    // Only a recent version polls here: 1.7 never connects while a request takes longer than its delay.
    this.client = connect(t, network.socket, Object.values(versions)[id % Object.keys(versions).length], id % 8 === 3);
    this.channel = this.client.socket.channel(`${room % 2 ? "handled" : "relayed"}:${room}`);
    resume(this.channel, { onGap: () => totals.gaps++ });
    this.channel.on("m", (payload) => this.#receive(payload));
    this.channel.join();
  }

  send() {
    send(this.channel, "m", { from: this.id, n: ++this.sent }).catch(() => this.totals.rejected++).then(() => this.confirmed++);
  }

  #receive({ from, n }) {
    const seen = this.received.get(from) ?? { numbers: new Set(), highest: 0 };
    if (seen.numbers.has(n)) this.totals.twice++;
    else if (n < seen.highest) this.totals.swapped++;
    this.received.set(from, { numbers: seen.numbers.add(n), highest: Math.max(n, seen.highest) });
  }

  lacks(all) {
    return [this, all[this.id ^ 1] ?? this].reduce((sum, { id, sent }) => sum + sent - (this.received.get(id)?.numbers.size ?? 0), 0);
  }
}

/** rebalance fills the edge that was drained. */
async function rebalance(fleet, connections) {
  const before = connections();
  await eventually("a client is moved", async () => {
    await run("skein", ["rebalance", "apply", "--detach", "--presence", fleet.presence[0].grpc]).catch(() => {}); // it fails while the drain settles
    await sleep(300);
    return connections() > before;
  });
}

async function useRelease(folder, processes) {
  for (const earlier of processes.filter((_, i) => folder && i % 2 === 0)) {
    earlier.binary = path.relative(binaries, path.join(folder, earlier.binary));
    await earlier.restart();
  }
}

async function sendThroughFaults(t, fleet, killsRouters) {
  await fleet.start();
  await useRelease(earlierRouters, fleet.routers);
  await useRelease(earlierEdges, fleet.edges);
  const network = await new Network().start(t, fleet.edges);
  const totals = { lost: 0, twice: 0, swapped: 0, rejected: 0, gaps: 0 };
  const all = Array.from({ length: senders }, (_, id) => new Sender(t, network, id, totals));
  const sum = (of) => all.reduce((total, sender) => total + of(sender), 0);
  const joined = () => Promise.all(all.map(({ id, channel }) => eventually(`client ${id} has joined`, () => channel.canPush())));
  await joined();

  const began = Date.now();
  const ticker = setInterval(() => all.forEach((sender) => sender.sent - sender.confirmed < maxWaiting && sender.send()), interval);
  t.after(() => clearInterval(ticker));
  for (const fault of [
    () => network.cut(() => sleep(300)),
    () => fleet.edges[0].stop(), // its clients must join the other edge first, or none is left to move
    () => fleet.edges[0].start(),
    () => rebalance(fleet, () => sum(({ client }) => client.opens)),
    () => fleet.edges[1].restart("SIGKILL"),
    ...fleet.routers.slice(0, 2).map((router) => () => router.restart()),
    ...(killsRouters ? fleet.routers.slice(1) : []).map((router) => () => router.restart("SIGKILL")),
    () => Promise.all([network.cut(() => sleep(300)), fleet.edges[0].restart("SIGKILL"), fleet.routers[2].restart()]),
  ]) {
    await sleep(Number(pause));
    await fault();
    await joined();
  }
  clearInterval(ticker);

  const seconds = Math.round((Date.now() - began) / 1000);
  const waiting = () => sum(({ sent, confirmed }) => sent - confirmed);
  for (let left; (left = waiting()) > 0; ) await eventually(`one of ${left} replies`, () => waiting() < left);
  await eventually("all messages", () => (totals.lost = sum((sender) => sender.lacks(all))) === 0).catch(() => {}); // the totals show it
  t.diagnostic(`${senders} clients sent ${sum(({ sent }) => sent)} messages in ${seconds} s, with ${sum(({ client }) => client.opens - 1)} reconnects: ${JSON.stringify(totals)}`);
  const ignoredKeys = earlierEdges && { twice: totals.twice, swapped: totals.swapped };
  assert.deepEqual(totals, { lost: 0, twice: 0, swapped: 0, rejected: 0, gaps: 0, ...ignoredKeys });
}

describe("messages arrive once and in order through faults", { concurrency: !process.env.SKEIN_SENDERS }, () => {
  const [fleets, edge] = [[], ["--drain-spread", "500ms"]];
  const fleet = (store) => fleets[fleets.push(new Fleet({ config: config(store), edge })) - 1];
  let redis;
  before(async () => (redis = await startRedis()));
  after(() => Promise.all(fleets.map((each) => each.stop())).finally(() => redis.kill()));

  test("in memory", (t) => sendThroughFaults(t, fleet("memory"), false));
  test("with Redis", (t) => sendThroughFaults(t, fleet(redis.url), true));
});
