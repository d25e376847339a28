// Runs examples/jetstream-consumer against streams of a real NATS server that delete messages. A stand-in for the
// router records the requests; message-queues.test.mjs has real ones.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";
import { host } from "../lib/fleet.mjs";
import { startNats } from "../lib/nats.mjs";
import { eventually, timeout, within } from "../lib/wait.mjs";
import { spawnConsumer } from "./queue-consumer.mjs";

const server = await startNats();
const nats = await connect({ servers: server.address });
const { streams } = await jetstreamManager(nats, { timeout });
const offsets = await new Kvm(nats).create("skein");
let count = 0;
after(async () => {
  await nats.close();
  server.kill("SIGKILL");
});

/** feed creates a stream and a router. The first message of the stream has the number 1 in its payload. */
async function feed(t, config = {}) {
  const name = `events${++count}`;
  const create = () => streams.add({ name, subjects: [name], ...config });
  await create();

  const router = { isUp: true, published: [] };
  const api = http.createServer(async (request, response) => {
    const body = await text(request).catch(() => "");
    if (!router.isUp || !body) return response.writeHead(503).end("no router");
    router.published.push(...body.split("\n").map((line) => JSON.parse(line).payload.n));
    response.end('{"refused": [], "warning": "the history is too short"}');
  });
  await once(api.listen(0, host), "listening");
  t.after(() => api.close().closeAllConnections());

  let added = 0;
  async function add(messages) {
    for (let i = 0; i < messages; i++) {
      const message = { topic: "room:1", event: "m", payload: { n: ++added } };
      await jetstream(nats, { timeout }).publish(name, JSON.stringify(message));
    }
  }

  function start(variables) {
    const routers = [`http://${host}:${api.address().port}`];
    const child = spawnConsumer(server.address, routers, { STREAM: name, ...variables });
    const closed = once(child, "close");
    let output = "";
    child.stderr.on("data", (data) => (output += data));
    t.after(() => child.kill("SIGKILL"));
    return {
      prints: (words) => eventually(`"${words}" in the log`, () => output.includes(words)),
      async kill() {
        child.kill("SIGKILL");
        await closed;
      },
      async fails(pattern) {
        const [status] = await within("the consumer's exit", closed);
        assert.equal(status, 1);
        assert.match(output, pattern);
      },
    };
  }

  const reaches = (seq) => eventually(`the offset ${seq}`, async () => (await offsets.get(name))?.json().seq === seq);
  return { name, router, create, add, start, reaches };
}

for (const [config, reason] of [
  [{ retention: "interest" }, /the retention interest deletes/],
  [{ retention: "workqueue" }, /the retention workqueue deletes/],
  [{ max_msgs_per_subject: 1 }, /max_msgs_per_subject lets/],
  [{ allow_rollup_hdrs: true }, /allow_rollup_hdrs lets/],
  [{ subjects: [], mirror: { name: "origin", filter_subject: "origin.a" } }, /a filtered mirror/],
]) {
  test(`a stream with ${JSON.stringify(config)} is refused before anything is fetched`, async (t) => {
    const { name, start } = await feed(t, config);
    await start().fails(reason);
    assert.equal((await streams.info(name)).state.consumer_count, 0);
  });
}

test("a setting that is added later ends the consumer", async (t) => {
  const { name, start, reaches } = await feed(t);
  const consumer = start();
  await reaches(0);
  await streams.update(name, { max_msgs_per_subject: 1 });
  await consumer.fails(/max_msgs_per_subject lets/);
});

test("a limit that deletes unpublished messages ends the consumer, until that gap is accepted", async (t) => {
  const { router, add, start, reaches } = await feed(t, { max_msgs: 2 });
  await add(3); // The first one is gone before the consumer's first start, which is no loss.
  const first = start();
  await reaches(3);
  await first.prints("warning: the history is too short");

  router.isUp = false;
  await add(1);
  await first.prints("status 503: no router");
  await first.kill();
  await add(3);
  router.isUp = true;
  await start({ SKIP_GAP_AT: "3" }).fails(/has deleted the messages 4 to 5.*SKIP_GAP_AT=4/);
  assert.deepEqual(router.published, [2, 3]);

  start({ SKIP_GAP_AT: "4" });
  await reaches(7);
  assert.deepEqual(router.published, [2, 3, 6, 7]);
});

test("the messages before a deleted one are published, and none after it", async (t) => {
  const { name, router, add, start } = await feed(t);
  await add(5);
  await streams.deleteMessage(name, 4);
  await start().fails(/has deleted the messages 4 to 4/);
  assert.deepEqual(router.published, [1, 2, 3]);
});

test("a loss is reported although no message follows it", async (t) => {
  const { name, add, start, reaches } = await feed(t);
  const first = start();
  await reaches(0);
  await first.kill();
  await add(2);
  await streams.purge(name);
  await start().fails(/has deleted the messages 1 to 2/);
});

test("a recreated stream is noticed, whatever its length", async (t) => {
  const { name, router, create, add, start, reaches } = await feed(t);
  await add(2);
  const running = start();
  await reaches(2);

  await streams.delete(name);
  await create();
  await running.fails(/was recreated|not found|deleted/);
  await start().fails(/was recreated; choose a new CONSUMER_NAME/);
  await add(3);
  await start().fails(/was recreated; choose a new CONSUMER_NAME/);

  start({ CONSUMER_NAME: `${name}-again` });
  await eventually("the new messages", () => router.published.length >= 5);
  assert.deepEqual(router.published, [1, 2, 3, 4, 5]);
});

test("an offset that is stored as a plain number is continued", async (t) => {
  const { name, router, add, start, reaches } = await feed(t);
  await add(3);
  await offsets.put(name, "2");
  start();
  await reaches(3);
  assert.deepEqual(router.published, [3]);
});
