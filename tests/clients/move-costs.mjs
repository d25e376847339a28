// What moves cost the app and the edges, with today's JavaScript client and with that of a release:
// node move-costs.mjs RELEASED/clients/js/index.js
// Both kinds of page share the servers and take turns in each drain, so the speed of the machine affects them alike.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import net from "node:net";
import path from "node:path";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import * as today from "../../clients/js/index.js";
import { Fleet, Process, addresses, host } from "../phoenixjs/lib/fleet.mjs";
import { scratch } from "../phoenixjs/lib/scratch.mjs";
import { keyFile, sign } from "../phoenixjs/lib/signed.mjs";
import { eventually } from "../phoenixjs/lib/wait.mjs";

const WebSocket = createRequire(new URL("../phoenixjs/", import.meta.url))("ws");
const released = await import(pathToFileURL(path.resolve(process.argv[2])));
const pagesOfEachKind = 150;
const peakWindow = 250;

async function listen(t, server) {
  await once(server.listen({ port: 0, host, backlog: 1024 }).unref(), "listening");
  t.after(() => server.close());
  return `http://${host}:${server.address().port}`;
}

/** peakOf returns the largest number of events in one window. */
function peakOf(times) {
  const counts = times.map((start) => times.filter((time) => time >= start && time < start + peakWindow).length);
  return Math.max(0, ...counts);
}

/** Audience is the pages of one package, with their own balancer and app, which record what they receive. */
class Audience {
  queries = [];
  times = { attempts: [], tokens: [], loads: [] };

  constructor(t, { SkeinClient }) {
    Object.assign(this, { t, SkeinClient });
  }

  async start(target) {
    const note = (kind) => this.times[kind].push(performance.now());
    this.app = await listen(this.t, http.createServer((request, response) => {
      const isToken = request.url === "/token";
      note(isToken ? "tokens" : "loads");
      response.end(isToken ? sign({ sub: "ada" }) : "{}");
    }));
    this.balancer = await listen(this.t, net.createServer((socket) => {
      note("attempts");
      const [address, port] = target().split(":");
      pipeline(socket, net.connect(port, address), socket, () => {});
    }));
    return this;
  }

  async addPage(topic) {
    const options = { transport: WebSocket, getToken: `${this.app}/token`, onError() {} };
    const client = new this.SkeinClient(`${this.balancer}/socket`, options);
    this.t.after(() => client.close());
    client.connect();
    this.queries.push(client.query(topic, { load: `${this.app}/data`, refresh: Infinity }));
    await new Promise((resolve) => client.onState((state) => state === "open" && resolve()));
  }

  get isCurrent() {
    return this.queries.every(({ status }) => status === "current");
  }

  get costs() {
    const entries = Object.entries(this.times);
    return Object.fromEntries(entries.flatMap(([kind, all]) => [[kind, all.length], [`peak of ${kind}`, peakOf(all)]]));
  }
}

/** compare connects the pages, runs the event, and fails if today's pages have cost more than chance explains. */
async function compare(t, { topic, target, event }) {
  const audiences = await Promise.all([today, released].map((module) => new Audience(t, module).start(target)));
  for (let n = 0; n < pagesOfEachKind; n++) for (const audience of audiences) await audience.addPage(topic);
  const allAreCurrent = () => eventually("the queries are current", () => audiences.every((a) => a.isCurrent), 120_000);
  await allAreCurrent();

  for (const { times } of audiences) for (const all of Object.values(times)) all.length = 0;
  await event();
  await eventually("all have returned", () => audiences.every(({ times }) => times.attempts.length >= pagesOfEachKind));
  await allAreCurrent();

  const [now, before] = audiences.map(({ costs }) => costs);
  for (const name of Object.keys(now)) t.diagnostic(`${name}: ${now[name]}, beside ${before[name]}`);
  for (const name of Object.keys(now)) {
    const chance = name.startsWith("peak") ? before[name] / 2 + 15 : 4 * Math.sqrt(before[name]) + 10;
    assert.ok(now[name] <= before[name] + chance, `${name}: ${now[name]}, beside ${before[name]}`);
  }
  return now;
}

const configOf = (handler) => `
connect: token
token_secrets: [${keyFile}]
handler_calls: 1024
namespaces:
  - {topics: "kept:*", join: open, push: relay, history: {size: 10}}
  - {topics: "plain:*", join: open, push: relay}
  - {topics: "checked:*", join: handler, push: relay, handler: "${handler}", timeout: 5m}
`;

/** drain compares the pages while the first of two edges stops. From then on, each join takes its handler a while. */
async function drain(t, topic, edge = []) {
  let delay = 0;
  const handler = await listen(t, http.createServer((request, response) => {
    request.resume();
    void sleep(delay).then(() => response.writeHead(200, { "content-type": "application/json" }).end("{}"));
  }));
  const fleet = new Fleet({ routers: 1, edges: 2, presence: 0, config: configOf(handler), edge });
  t.after(() => Promise.all([...fleet.edges, ...fleet.routers].map((process) => process.stop("SIGKILL"))));
  await fleet.start();

  let serving = fleet.edges[0];
  return compare(t, {
    topic,
    target: () => serving.host,
    event() {
      [serving, delay] = [fleet.edges[1], 200];
      return fleet.edges[0].stop();
    },
  });
}

test("a drain of queries with a history", async (t) => {
  const { attempts, tokens, loads } = await drain(t, "kept:1");
  assert.deepEqual({ attempts, tokens, loads }, { attempts: pagesOfEachKind, tokens: 0, loads: 0 });
});

test("a drain of queries without a history", (t) => drain(t, "plain:1"));

test("a drain that hits its deadline", (t) => drain(t, "checked:1", ["--drain-deadline", "1500ms"]));

test("a drain without a spread", (t) => drain(t, "plain:1", ["--drain-spread", "0s"]));

test("a restart of the only server", async (t) => {
  const [clients, admin] = await addresses(2);
  const file = path.join(scratch("config"), "skein.yaml");
  writeFileSync(file, configOf(`http://${admin}`));
  const others = ["grpc", "http", "presence-grpc", "dashboard"].map((name) => `--${name}=127.0.0.1:0`);
  const flags = ["--config", file, "--listen", clients, "--admin", admin, "--api-keys=[]", ...others];
  const server = new Process("serve", "skein", ["serve", ...flags], admin);
  t.after(() => server.stop("SIGKILL"));
  await server.start();

  async function restart() {
    await server.stop();
    await sleep(1000);
    await server.start();
  }
  await compare(t, { topic: "kept:1", target: () => clients, event: restart });
});
