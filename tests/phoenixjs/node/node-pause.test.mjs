// The Node package after a pause, and with secrets from files.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { connect, createServer } from "node:net";
import { performance } from "node:perf_hooks";
import { after, before, test } from "node:test";
import { inspect } from "node:util";
import { Client } from "../../../clients/node/index.js";
import { Fleet, host } from "../lib/fleet.mjs";

const grpc = createRequire(new URL("../../../clients/node/", import.meta.url))("@grpc/grpc-js");
const config = `namespaces: [{topics: "*", join: open, push: relay, history: {size: 99}}]`;
const fleet = new Fleet({ routers: 1, presence: 0, edges: 0, config });
before(() => fleet.start());
after(() => fleet.stop());

/**
 * network forwards connections to the router. Those that it has forgotten meet their fate at their next data. With the
 * fate "alone", they stay intact, and later ones get no response.
 * @param {import("node:test").TestContext} t
 * @param {string} fate
 * @returns {Promise<{address: string, forget(): void}>}
 */
async function network(t, fate) {
  let generation = 0;
  const server = createServer((near) => {
    const own = generation;
    const works = () => (fate === "alone" ? own === 0 : own === generation || fate === "intact");
    const far = connect(Number(fleet.routers[0].grpc.split(":")[1]), host).on("error", () => {});
    t.after(() => near.destroy());
    far.on("data", (data) => works() && near.write(data));
    near.on("error", () => {}).on("close", () => far.destroy()).on("data", (data) => {
      if (works()) far.write(data);
      else if (fate === "reset") near.resetAndDestroy();
    });
  });
  await once(server.listen(0, host), "listening");
  t.after(() => server.close());
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return { address: `${host}:${port}`, forget: () => generation++ };
}

for (const fate of ["intact", "reset", "dropped"]) {
  for (const kept of [true, false]) {
    const by = kept ? "the same client" : "a new client";
    test(`after a suspension with the connection ${fate}, the publishes of ${by} arrive once`, async (t) => {
      const { address, forget } = await network(t, fate);
      const topic = `${fate}:${kept}`;
      const first = new Client([address], { timeout: 60_000 });
      const later = kept ? first : new Client([address], { timeout: 60_000 });
      t.after(() => [first, later].forEach((client) => client.close()));
      await first.publish(topic, "0");
      forget();
      t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 30_000 }); // only the wall clock has advanced
      await Promise.all(["1", "2", "3"].map((event) => later.publish(topic, event)));
      const { messages } = await later.history(topic);
      assert.deepEqual(messages.map(({ event }) => event).sort(), ["0", "1", "2", "3"]);
    });
  }
}

for (const [fate, reads] of Object.entries({ alone: 1, reset: 2, dropped: 2 })) {
  test(`after a suspension with the connection ${fate}, a read does not wait for the check`, async (t) => {
    const { address, forget } = await network(t, fate);
    const client = new Client([address], { timeout: 60_000 });
    t.after(() => client.close());
    await client.publish(`read:${fate}`, "e");
    forget();
    t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 30_000 });
    const begun = t.mock.method(grpc.Channel.prototype, "createCall");
    const methods = () => begun.mock.calls.map((call) => call.arguments[0].split("/").at(-1));

    const history = client.history(`read:${fate}`);
    const published = client.publish("other", "e", {}, { idempotencyKey: fate });
    assert.deepEqual(methods(), ["Check", "History"], "only the read begins before the response to the check");

    assert.equal((await history).messages.length, 1);
    await published;
    assert.equal(methods().filter((method) => method === "History").length, reads);
  });
}

test("a large response needs no further round trip", async (t) => {
  const near = new Client([(await network(t, "intact")).address], { timeout: 60_000 });
  t.after(() => near.close());
  await near.publish("large", "e", { text: "x".repeat(900_000) });

  // The router receives nothing after its response has begun, so it gets no further window.
  const server = createServer((socket) => {
    const far = connect(Number(fleet.routers[0].grpc.split(":")[1]), host).on("error", () => {});
    t.after(() => [socket, far].forEach((end) => end.destroy()));
    socket.on("error", () => {}).on("data", (data) => far.bytesRead < 10_000 && far.write(data));
    far.pipe(socket);
  });
  await once(server.listen(0, host), "listening");
  t.after(() => server.close());

  const client = new Client([`${host}:${server.address().port}`], { timeout: 60_000 });
  t.after(() => client.close());
  const { messages } = await client.history("large");
  assert.equal(messages[0].payload.text.length, 900_000);
});

test("a busy client does not check its connection", async (t) => {
  const client = new Client([fleet.routers[0].grpc], { timeout: 60_000 });
  t.after(() => client.close());
  const calls = t.mock.method(grpc.Client.prototype, "makeUnaryRequest"); // generated methods have the original
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  for (let i = 0; i < 20; i++) {
    await client.publish("busy", "e");
    t.mock.timers.tick(1000);
  }
  assert.deepEqual(calls.mock.calls.map((call) => call.arguments[0]), []);
});

test("a distant router is checked only after a long pause", async (t) => {
  const { address } = await network(t, "intact");
  const client = new Client([address], { timeout: 60_000 });
  t.after(() => client.close());
  const calls = t.mock.method(grpc.Client.prototype, "makeUnaryRequest");
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  let now = 0;
  t.mock.method(performance, "now", () => (now += 2000)); // each response takes that long
  const checks = [];
  for (const pause of [0, 4000, 6000]) {
    t.mock.timers.tick(pause);
    await client.publish("far", "e");
    checks.push(calls.mock.callCount());
  }
  assert.deepEqual(checks, [0, 0, 1]);
});

test("slow confirmations cause one check, which finds out whether the router is distant", async (t) => {
  const { address } = await network(t, "intact");
  const client = new Client([address]);
  t.after(() => client.close());
  const calls = t.mock.method(grpc.Client.prototype, "makeUnaryRequest");
  let now = 0;
  t.mock.method(performance, "now", () => (now += 2000));
  for (const topic of ["a", "b"]) {
    await new Promise((onSubscribed, reject) => {
      client.subscribe({ topics: [topic], onSubscribed }).next().catch(reject);
    });
  }
  assert.equal(calls.mock.callCount(), 1);
});

for (const fate of ["intact", "dropped"]) {
  test(`close lets a publish finish that waits for the check, with the connection ${fate}`, async (t) => {
    const { address, forget } = await network(t, fate);
    const client = new Client([address], { timeout: 60_000 });
    await client.publish("closing", "0");
    forget();
    t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 30_000 });
    const published = client.publish("closing", "1");
    client.close();
    await assert.rejects(client.publish("closing", "2"), /the client is closed/);
    await assert.doesNotReject(published);
  });
}

test("no error contains a secret", () => {
  const address = [`${host}:1`];
  /** @type {[object, RegExp][]} */
  const cases = [
    [{ apiKey: "hunter2\nhunter2\n" }, /apiKey has several lines/],
    [{ apiKey: "hunter2\0" }, /apiKey .* ASCII/],
    [{ apiKey: "hunter2é" }, /apiKey .* ASCII/],
    [{ apiKey: "\n" }, /apiKey has only white space/],
    [{ tls: { key: "hunter2", passphrase: 31337 } }, /tls: .*passphrase/],
    [{ tls: { key: "hunter2\n" } }, /./],
  ];
  for (const [options, text] of cases) {
    assert.throws(() => new Client(address, options), (error) => {
      assert.match(String(error), text);
      assert.doesNotMatch(inspect(error), /hunter2|31337/);
      return true;
    });
  }
});
