// Runs examples/jetstream-consumer against NATS JetStream, and breaks everything around it. The tests share
// one stream, and each ends when the client has all its messages once and in order.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { eventually } from "../lib/wait.mjs";
import { Scene } from "./queue-scene.mjs";

const scene = new Scene();
before(() => scene.start());
after(() => scene.stop());

// The rates depend on the machine, so the test only prints them, and checks their cause: the number of round trips.
test("a backlog needs few round trips", async (t) => {
  const [singles, backlog] = [300, 20_000];
  const rate = (count, since) => Math.round((1000 * count) / (performance.now() - since));
  await scene.killConsumer();
  const began = performance.now();
  await scene.publishSingly(singles);
  const single = rate(singles, began);

  await scene.produce(backlog);
  const earlier = scene.requests.length;
  scene.startConsumer();
  await scene.delivered();
  const ordered = rate(backlog, scene.requests[earlier].began);

  t.diagnostic(`messages a second across 5 ms: ${single} singly, ${ordered} from the queue`);
  assert.ok(scene.requests.length - earlier < backlog / 100, `${scene.requests.length - earlier} requests`);
});

test("Redis stalls", async () => {
  const failed = scene.request("the status 503", ({ status }) => status === 503);
  const producing = scene.produce(4000);
  await scene.request("a success", ({ status }) => status === 200);
  scene.redis.kill("SIGSTOP");
  try {
    await producing;
    await scene.produce(1000);
    await failed;
    for (let i = 0; i < 3; i++) await scene.request("a failed retry", ({ status }) => status === 503);
  } finally {
    scene.redis.kill("SIGCONT");
  }
  await scene.delivered();
});

for (const signal of ["SIGTERM", "SIGKILL"]) {
  test(`the consumer's router gets ${signal}`, async () => {
    const inFlight = scene.request("a request in flight", ({ status }) => !status);
    let busy = true;
    const producing = (async () => {
      while (busy) await scene.produce(100).then(() => new Promise((resolve) => setTimeout(resolve, 100)));
    })();

    try {
      const { router } = await inFlight;
      await router.stop(signal);
      await scene.request("a success at the other router", (r) => r.router !== router && r.status === 200);
      await router.start();
    } finally {
      busy = false;
      await producing;
    }
    await scene.delivered();
  });
}

test("the consumer is killed between a publish and its acknowledgement", async () => {
  await scene.killConsumer();
  await scene.produce(3000);
  scene.withholds = ({ status, bytes }) => status === 200 && bytes > 10_000;
  scene.startConsumer();
  await scene.request("a success that the consumer misses", scene.withholds);
  await scene.killConsumer();
  scene.withholds = () => false;

  await scene.produce(1000);
  scene.startConsumer();
  await scene.delivered();
});

test("poison messages are dropped alone, and reported", async () => {
  const poisons = [
    '{"topic": "room:1", "event": "m", "colour": "red"}',
    '{"topic": "secret:1", "event": "m"}',
    '{"topic": "room:1", "event": "m", "payload": [1]}',
    "no JSON\n",
    "null",
  ];
  await scene.killConsumer();
  const keys = [];
  for (const poison of poisons) {
    await scene.produce(300);
    keys.push(`events:${await scene.add(poison)}`);
  }
  await scene.produce(300);
  scene.startConsumer();
  await scene.delivered();

  const routerLogs = () => scene.fleet.routers.map(({ log }) => readFileSync(log, "utf8")).join("");
  for (const key of keys) {
    await eventually(`${key} in both logs`, () => scene.output.includes(key) && routerLogs().includes(key));
  }
  assert.deepEqual([await scene.refused("invalid"), await scene.refused("forbidden")], [4, 1]);
});

test("large numbers, line breaks and a key of the producer arrive unchanged", async () => {
  const fields = '"topic": "room:numbers",\r\n"event": "m", "payload": {"id":1234567890123456789}';
  await scene.add(`{${fields}}`);
  await scene.add(`{${fields}, "idempotency_key": "own"}`);

  const stored = () => scene.requests.filter(({ status }) => status === 200).map(({ body }) => body ?? "").join("");
  await eventually("both messages", () => stored().split("1234567890123456789").length === 3);
});

test("a backlog of large messages stays below the limit of a request", async () => {
  await scene.killConsumer();
  await scene.produce(100, "x".repeat(100_000));
  scene.startConsumer();
  await scene.delivered();
  assert.ok(scene.requests.every(({ status }) => status !== 413));
});
