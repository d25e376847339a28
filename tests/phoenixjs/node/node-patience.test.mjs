// When the Node package gives up a silent router, and that a GOAWAY is no reason to.

import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import { connect, createServer } from "node:net";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../../clients/node/index.js";

const host = "127.0.0.1";

/** watch opens a presence watch at a silent server. A watch has no heartbeats, so only pings can end it. */
async function watch(t, options) {
  const server = http2.createServer().listen(0, host);
  await once(server, "listening");
  const sockets = [];
  const network = createServer((near) => {
    const far = connect(server.address().port, host);
    sockets.push(near, far);
    near.on("error", () => {}).pipe(far.on("error", () => {})).pipe(near);
  });
  await once(network.listen(0, host), "listening");

  const client = new Client([`${host}:${network.address().port}`], options);
  t.after(() => {
    client.close();
    for (const socket of sockets) socket.destroy();
    network.close();
    server.close();
  });

  const began = performance.now();
  const interrupted = new Promise((resolve) => {
    void client.watchPresences("t", { onInterrupted: () => resolve(performance.now() - began) }).next();
  });
  const [stream] = await once(server, "stream");
  stream.on("error", () => {}).respond({ ":status": 200, "content-type": "application/grpc" });
  return { stream, interrupted, freeze: () => sockets[0].unpipe() };
}

describe("pings", { concurrency: true }, () => {
  test("fail later with failureTimeout, but not with a long timeout", async (t) => {
    const [usual, patient] = [await watch(t, { timeout: 60_000 }), await watch(t, { failureTimeout: 8000 })];
    usual.freeze();
    patient.freeze();

    const first = await Promise.race([usual.interrupted, patient.interrupted.then(() => -1)]);
    assert.ok(first >= 11_900, `the usual client left after ${first} ms`);
    assert.ok((await patient.interrupted) >= 16_900, `the patient client left after ${await patient.interrupted} ms`);
  });

  test("do not end a stream after a GOAWAY", async (t) => {
    const { stream, interrupted } = await watch(t, {});
    await sleep(100);
    stream.session.goaway(http2.constants.NGHTTP2_NO_ERROR, stream.id);
    assert.equal(await Promise.race([interrupted, sleep(14_000, "open")]), "open");
  });
});

test("failureTimeout extends the default timeout of a call", async (t) => {
  for (const [options, least, most] of [
    [{ failureTimeout: 20_000 }, 10_000, 27_000],
    [{ failureTimeout: 20_000, timeout: 9000 }, 0, 9000],
  ]) {
    const server = http2.createServer().listen(0, host);
    await once(server, "listening");
    t.after(() => server.close());

    const client = new Client([`${host}:${server.address().port}`], options);
    const published = client.publish("t", "e").catch(({ code }) => code);
    const [stream, headers] = await once(server, "stream");
    stream.respond({ ":status": 200, "content-type": "application/grpc", "grpc-status": 3 }, { endStream: true });
    assert.equal(await published, "INVALID_ARGUMENT");
    client.close();

    const left = parseInt(headers["grpc-timeout"]);
    assert.ok(least < left && left <= most, `got ${headers["grpc-timeout"]}, want up to ${most} ms`);
  }
});

test("failureTimeout has the range of the fleet's option", () => {
  for (const failureTimeout of [0, 15, 2999, 20_001, NaN, "15s", "15000"]) {
    assert.throws(() => new Client([`${host}:1`], { failureTimeout }), /must be a number from 3000 to 20000, got/);
  }
});
