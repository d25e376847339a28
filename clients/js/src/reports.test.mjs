// What clients/js reports about loads, messages that keep failing, and unknown options. The clock is mocked.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { SkeinClient, follow } from "./index.js";
import { App, Storage } from "./testing/scripted-app.mjs";
import { settle } from "./testing/scripted-edge.mjs";
import { ListApp } from "./testing/scripted-list.mjs";

/** fail gives the next attempts of a message a temporary error. */
async function fail(app, times, response = { reason: "timeout" }) {
  for (let i = 0; i < times; i++) {
    await app.pass(5000);
    await app.reply(response, "error");
    app.frames.length = 0;
  }
}

test("loaded and loadError follow the loads of a handle", async (t) => {
  const app = new ListApp(t, null);
  const room = app.client.join("room:1", { onLoad: app.load, onGap() {} });
  const seen = [];
  room.onChange(() => seen.push(`${room.state} ${room.loaded} ${room.loadError?.message ?? null}`));
  await app.accept();
  app.loads.shift().reject(new Error("404"));
  await settle();
  await app.pass(1000);
  await app.respond();
  assert.deepEqual(seen.splice(0).slice(-3), ["joined false null", "joined false 404", "joined true null"]);
  await app.drop();
  await app.rejoin({ recovered: false });
  await app.respond();
  assert.deepEqual(seen, ["waiting true null", "joining true null", "joined false null", "joined true null"]);
});

test("reload aborts a running load, and also counts before the join", async (t) => {
  const app = new ListApp(t, null);
  const room = app.client.join("room:1", { onLoad: app.load, since: "s:1:0" });
  room.reload();
  await app.accept();
  room.reload();
  assert.deepEqual([room.loaded, app.loads.map(({ signal }) => signal.aborted)], [false, [true, false]]);
});

test("the third failure of a message is reported once, and cancel lets the next one pass", async (t) => {
  const app = new App(t);
  const errors = [];
  const room = app.client.join("room:1", { onError: (error) => errors.push(error) });
  await app.accept();
  const first = room.send("m", { n: 1 }, { key: "k" });
  void room.send("m", { n: 2 });
  await fail(app, 2);
  assert.equal(errors.length, 0);
  await fail(app, 3);
  await fail(app, 1, { reason: "timeout", retry_after_ms: 60_000 });
  const [{ cancel, ...fields }] = errors;
  assert.deepEqual([errors.length, app.errors], [1, []]);
  assert.deepEqual(fields, {
    name: "RetryError", reason: "timeout", topic: "room:1", event: "m", payload: { n: 1 }, key: "k",
  });
  cancel();
  await assert.rejects(first, { name: "AbortError" });
  assert.deepEqual(await app.reply(), { n: 2 });
});

test("the README's onError offers to give a message up", async (t) => {
  const showWarning = t.mock.fn();
  const [code] = readFileSync(new URL("../README.md", import.meta.url), "utf8").match(/^function onError.*?^}/ms);
  const app = new App(t, { onError: Function("showWarning", `return ${code}`)(showWarning) });
  const sent = app.client.join("room:1").send("m", {});
  await app.accept();
  await fail(app, 3);
  const [text, { onGiveUp }] = showWarning.mock.calls[0].arguments;
  assert.equal(text, "Not sent yet: timeout");
  onGiveUp();
  await assert.rejects(sent, { name: "AbortError" });
});

test("a lost connection is a failure of the oldest message, and a disconnect is none", async (t) => {
  const app = new ListApp(t, null, { expectedUser: "ada" });
  const reasons = [];
  const room = app.client.join("room:1", { onError: ({ reason, payload }) => reasons.push([reason, payload]) });
  for (const n of [1, 2]) void room.send("m", { n });
  await app.accept();
  for (const loses of [true, false, true, true]) {
    assert.deepEqual(reasons, []);
    if (!loses) app.client.disconnect();
    await app.drop();
    app.client.connect();
    await app.pass(1000);
    await app.accept();
  }
  assert.deepEqual(reasons, [["connection lost", { n: 1 }]]);
});

test("the client's onError learns of a message without a screen, and of a stored one", async (t) => {
  const store = new Storage();
  for (const isRestored of [false, true]) {
    const app = new App(t, { store });
    const room = app.client.join("room:1", isRestored ? {} : { onError: assert.fail });
    await settle();
    await app.accept();
    if (!isRestored) {
      room.enqueue("m", {});
      room.leave();
    }
    await fail(app, 3);
    assert.deepEqual(app.errors, [
      'send "m" in "room:1" keeps failing: timeout; the client keeps trying, and later messages wait',
    ]);
    await app.client.close();
  }
});

test("messages without a screen do not wait in silence for a join that keeps failing", async (t) => {
  const app = new App(t);
  const room = app.client.join("room:1");
  room.enqueue("m", {});
  room.leave();
  app.conns[0].onopen();
  await settle();
  for (const count of [0, 0, 1, 1]) {
    await app.reply({ reason: "unavailable", retry_after_ms: 100 }, "error");
    assert.deepEqual(app.errors, Array(count).fill('join "room:1": unavailable'));
    await app.pass(8000);
  }
});

test("a valid token waits only 10 s for a request that has more time, whose result still counts", async (t) => {
  const requests = [];
  const app = new App(t, { param: "token", getToken: () => new Promise((resolve) => requests.push(resolve)) });
  requests[0]("old");
  await settle();
  const tokens = [];
  for (let i = 0; i < 4; i++) {
    app.conns.at(-1).onclose({ code: 1006 });
    await app.pass(10_000);
    await app.pass(10_000);
    tokens.push(new URL(app.conns[i + 1].url).searchParams.get("token"));
  }
  requests.at(-1)("new");
  await settle();
  app.conns.at(-1).onclose({ code: 1006 });
  await app.pass(10_000);
  tokens.push(new URL(app.conns.at(-1).url).searchParams.get("token"));
  assert.deepEqual(tokens, ["old", "old", "old", "old", "new"]);
});

test("each unknown option causes one warning, with the likely name", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const app = new App(t, { expectUser: 1, expectedUserId: 1, userId: 1, token: 1, storage: 1 });
  new SkeinClient("/socket", { expectUser: 1 });
  const room = app.client.join("room:1", { onload: 1, cursor: 1 });
  room.enqueue("m", {}, { timeout: 1 });
  room.leave({ dicard: 1 });
  room.leave(new Event("click"));
  app.client.list("room:1", { event: "item", load: "/items", order_by: 1 });
  follow("http://edge/sse?topic=a", null, {}, { user: 1 }).close();
  const filler = /the unknown option | is ignored;|did you mean |"/g;
  assert.deepEqual(warn.mock.calls.map(({ arguments: [text] }) => text.replace(filler, "")), [
    "SkeinClient: expectUser expectedUser?", "SkeinClient: expectedUserId expectedUser?",
    "SkeinClient: userId expectedUser?",
    "SkeinClient: token getToken?", "SkeinClient: storage store?", "join: onload onLoad?", "join: cursor storeCursor?",
    "send: timeout the options are key, signal", "leave: dicard discard?", "list: order_by sort?",
    "follow: user expectedUser?",
  ]);
  assert.deepEqual(app.errors, []);
});
