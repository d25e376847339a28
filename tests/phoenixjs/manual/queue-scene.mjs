// The stage of message-queues.test.mjs: NATS, examples/jetstream-consumer, two routers with Redis, and a client.

import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import * as phoenix from "phoenix";
import { resume } from "../../../clients/js/index.js";
import { Client, Member } from "../lib/client.mjs";
import { Fleet, host } from "../lib/fleet.mjs";
import { startNats } from "../lib/nats.mjs";
import { startRedis } from "../lib/redis.mjs";
import { eventually } from "../lib/wait.mjs";
import { spawnConsumer } from "./queue-consumer.mjs";

const topics = 50;
const key = randomBytes(24).toString("hex");
const hash = createHash("sha256").update(key).digest("hex");
const authorization = `Bearer ${key}`;
const config = (redis) => `
history_store: ${redis.url}
api_keys: [{name: feed, sha256: "${hash}", scopes: [publish], topics: ["room:*"]}]
namespaces: [{topics: "room:*", join: open, push: relay, history: {size: 2000, ttl: 1h}}]
`;

/** Scene numbers the good messages from 0, and spreads them over the topics. */
export class Scene {
  /** The requests to the routers, each with its router, time and size and, once that has responded, its status. */
  requests = [];
  /** The consumer receives no response to the requests that this function selects. */
  withholds = () => false;
  /** What the consumer has printed. */
  output = "";
  sent = 0;
  gaps = 0;
  #members = [];
  #cleanups = [];
  #consumer;
  #stream;

  async start() {
    this.redis = await startRedis();
    this.#cleanups.push(() => this.redis.kill("SIGKILL"));
    this.nats = await startNats();
    this.#cleanups.push(() => this.nats.kill("SIGKILL"));

    this.fleet = new Fleet({ routers: 2, presence: 0, edges: 1, http: true, config: config(this.redis) });
    this.#cleanups.push(() => Promise.all([...this.fleet.edges, ...this.fleet.routers].map((p) => p.stop("SIGKILL"))));
    await this.fleet.start();
    this.urls = await Promise.all(this.fleet.routers.map((router) => this.#link(router)));

    const producer = await connect({ servers: this.nats.address });
    this.#cleanups.push(() => producer.close());
    await (await jetstreamManager(producer)).streams.add({ name: "events", subjects: ["events"] });
    this.#stream = jetstream(producer, { timeout: 60_000 });

    await this.#join();
    this.#cleanups.push(() => this.killConsumer());
    this.startConsumer();
  }

  async stop() {
    for (const cleanup of this.#cleanups.reverse()) await cleanup();
  }

  async #join() {
    const client = new Client(phoenix, this.fleet.edges[0].socket);
    this.#cleanups.push(() => client.close());
    for (let i = 0; i < topics; i++) {
      const member = new Member(client.socket.channel(`room:${i}`), ["m"]);
      resume(member.channel, { onGap: () => this.gaps++ });
      this.#members.push(member);
      await member.join();
    }
  }

  /** #link returns the URL of a proxy that adds 5 ms to each request for a router. */
  async #link(router) {
    const server = http.createServer(async (request, response) => {
      const noted = { router, began: performance.now() };
      try {
        const body = Buffer.concat(await request.toArray());
        noted.bytes = body.length;
        if (body.includes("room:numbers")) noted.body = body.toString();
        this.requests.push(noted);
        await sleep(5);

        const { method, headers } = request;
        const onward = http.request(`http://${router.http}${request.url}`, { method, headers }).end(body);
        const [result] = await once(onward, "response");
        const text = Buffer.concat(await result.toArray());
        noted.status = result.statusCode;
        if (!this.withholds(noted)) response.writeHead(result.statusCode, result.headers).end(text);
      } catch {
        response.destroy();
      }
    });
    await once(server.listen(0, host), "listening");
    this.#cleanups.push(() => server.close().closeAllConnections());
    return `http://${host}:${server.address().port}`;
  }

  startConsumer() {
    this.#consumer = spawnConsumer(this.nats.address, this.urls, { SKEIN_API_KEY: key });
    this.#consumer.stderr.on("data", (data) => (this.output += data));
  }

  async killConsumer() {
    const killed = this.#consumer?.kill("SIGKILL");
    if (killed) await once(this.#consumer, "exit");
  }

  #next(padding) {
    const n = this.sent++;
    return JSON.stringify({ topic: `room:${n % topics}`, event: "m", payload: { n, padding } });
  }

  /** add appends a text to the stream, and returns its offset. */
  async add(text) {
    return (await this.#stream.publish("events", text)).seq;
  }

  /** produce appends good messages to the stream. */
  async produce(count, padding) {
    for (let left = count; left > 0; left -= 500) {
      await Promise.all(Array.from({ length: Math.min(left, 500) }, () => this.add(this.#next(padding))));
    }
  }

  /** publishSingly sends good messages to /v1/publish, one after the other and without the broker. */
  async publishSingly(count) {
    for (let i = 0; i < count; i++) {
      const body = JSON.stringify({ ...JSON.parse(this.#next()), idempotency_key: `single:${i}` });
      const send = () => fetch(`${this.urls[0]}/v1/publish`, { method: "POST", headers: { authorization }, body });
      for (let status = 503; status !== 200; ) {
        assert.equal(status, 503); // a call of Redis has timed out
        const response = await send();
        await response.arrayBuffer();
        status = response.status;
      }
    }
  }

  /** request waits for a request that began after the call, and for which a condition holds. */
  request(what, condition) {
    const earlier = this.requests.length;
    return eventually(what, () => this.requests.slice(earlier).find(condition));
  }

  /** delivered checks that the client receives each good message once, in the order of its topic. */
  async delivered() {
    const hasLast = ({ seen }, i) => i >= this.sent || seen.at(-1)?.[1].n >= this.sent - topics;
    await eventually("the last message of each topic", () => {
      assert.equal(this.#consumer.exitCode, null, this.output);
      return this.#members.every(hasLast);
    });

    for (const [i, { seen }] of this.#members.entries()) {
      const wrong = seen.findIndex(([, { n }], position) => n !== i + position * topics);
      assert.equal(wrong, -1, `room:${i} has ${JSON.stringify(seen.slice(wrong, wrong + 3))} at position ${wrong}`);
    }
    assert.equal(this.gaps, 0);
  }

  /** refused adds up the metric of the routers for a reason. */
  async refused(reason) {
    const pattern = new RegExp(`^skein_router_ordered_refused_total{.*reason="${reason}".*} (\\d+)`, "m");
    let sum = 0;
    for (const { admin } of this.fleet.routers) {
      const text = await (await fetch(`http://${admin}/metrics`)).text();
      sum += Number(pattern.exec(text)?.[1] ?? 0);
    }
    return sum;
  }
}
