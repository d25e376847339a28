// The time limits of clients/js, with a mocked clock. tests/clients runs slow networks against edges.

import assert from "node:assert/strict";
import { test } from "node:test";
import { App } from "../testing/scripted-app.mjs";
import { secondsOf, secondsUntil } from "../testing/scripted-edge.mjs";

/** @type {(app: App) => Promise<void>} opens the next connection, and replies only to its join */
async function reconnect(app) {
  await secondsUntil(app, () => app.client.state === "connecting");
  app.frames.length = 0;
  await app.accept();
}

test("joins get more time, are no rejection, and are reported once", async (t) => {
  const app = new App(t);
  const room = app.client.join("room:1");
  app.conns[0].onopen();
  for (const [limit, errors] of [[10, 0], [20, 0], [40, 1], [80, 1]]) {
    assert.equal(await secondsOf(app, () => room.state === "joining"), limit);
    assert.deepEqual([room.error, app.errors.length], [null, errors]);
  }
});

test("silence gets more time, until the moment when a connection has caught up", async (t) => {
  const app = new App(t, { heartbeatIntervalMs: 30_000 });
  const open = () => app.client.state === "open";
  app.client.join("room:1");
  for (const expected of [[60, 1], [90, 3], [150, 5]]) {
    await reconnect(app);
    assert.deepEqual([await secondsOf(app, open), app.frames.length], expected);
  }
  await reconnect(app);
  app.client.networkAvailable();
  assert.equal(await secondsOf(app, open), 10);
  await reconnect(app);
  await app.reply();
  assert.equal(await secondsOf(app, open), 60);
});

for (const catchesUp of [true, false]) {
  test(`connections that break ${catchesUp ? "after catching up are no error" : "early are reported"}`, async (t) => {
    const app = new App(t);
    app.client.join("room:1");
    for (let n = 0; n < 5; n++) {
      await reconnect(app);
      if (catchesUp && n > 0) await app.reply();
      await app.pass(15_000);
      app.conns.at(-1).onclose({ code: 1006 });
    }
    assert.equal(app.errors.length, catchesUp ? 0 : 1);
  });
}

test("getToken gets up to 80 s, and 10 s from a change of the network", async (t) => {
  const app = new App(t, { getToken: () => new Promise(() => {}) });
  const connecting = () => app.client.state === "connecting";
  for (const limit of [10, 20, 40, 80, 80]) assert.equal(await secondsOf(app, connecting), limit);
  await secondsUntil(app, connecting);
  app.client.networkAvailable();
  assert.equal(await secondsOf(app, connecting), 10);
});
