// The functions of clients/js for a Socket of phoenix.js, with a scripted edge and a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { authenticate, persist, resume, send } from "../../../clients/js/src/index.js";
import { Storage } from "../../../clients/js/src/testing/scripted-app.mjs";
import { Edge, secondsOf, secondsUntil } from "../../../clients/js/src/testing/scripted-edge.mjs";
import { newest, versions } from "../lib/client.mjs";

for (const [version, phoenix] of Object.entries(versions)) {
  test(`${version}: a token from the time between two logins does not connect`, async (t) => {
    let [user, refresh] = ["ada", null];
    const prepare = (socket) => ({ refresh } = authenticate(socket, () => user, { param: "token" }));
    const edge = await new Edge(t, phoenix, {}, prepare).join();
    edge.socket.disconnect();
    await refresh();
    user = "bob";
    await edge.socket.connect();
    assert.match(edge.conn.url, /token=bob/);
  });

  test(`${version}: after a listener throws, the others run, and the cursor waits for a load`, async (t) => {
    const [edge, calls] = [new Edge(t, phoenix), []];
    edge.channel.on("m", () => assert.fail("bug"));
    const onError = ({ message }) => calls.push(message);
    const position = resume(edge.channel, { since: "s:1:1", onLoad: () => calls.push("load"), onError });
    edge.channel.on("m", () => calls.push("next"));
    await edge.join({ _skein: { cursor: "s:1:1", recovered: true } });
    edge.conn.onmessage({ data: JSON.stringify([null, "s:1:2", "room:1", "m", {}]) });
    assert.equal(position.cursor, "s:1:1");
    await edge.pass(1000);
    assert.deepEqual([calls, position.cursor], [["bug", "next", "load"], "s:1:2"]);
  });

  test(`${version}: the timeout of join doubles until a success`, async (t) => {
    const edge = new Edge(t, phoenix, {}, (_, channel) => resume(channel));
    const joining = () => edge.channel.isJoining();
    edge.open();
    edge.channel.join(3000);
    for (const limit of [3, 6]) assert.equal(await secondsOf(edge, joining), limit);
    await secondsUntil(edge, joining);
    await edge.reply({ ref: edge.joinRef });
    edge.channel.trigger("phx_error", {});
    assert.equal(await secondsOf(edge, joining), 3);
  });
}

const phoenix = newest;

test("resume tells whether its state is loaded", async (t) => {
  const error = new Error("404");
  const results = [() => Promise.reject(error), () => {}];
  let resumption;
  const options = { onLoad: () => results.shift()(), onError() {} };
  const edge = await new Edge(t, phoenix, {}, (_, channel) => (resumption = resume(channel, options))).join();
  assert.deepEqual([resumption.loaded, resumption.loadError], [false, error]);
  await edge.pass(1000);
  assert.deepEqual([resumption.loaded, resumption.loadError], [true, null]);
});

test("send on a channel of phoenix.js reports to onError of resume", async (t) => {
  const onError = (error) => error.cancel();
  const edge = await new Edge(t, phoenix, {}, (_, channel) => resume(channel, { onError })).join();
  edge.send(["a"]);
  for (let i = 0; i < 3; i++) {
    await edge.settled();
    await edge.pass(5000);
    await edge.reply(edge.expect("key=a")[0], "error", { reason: "unavailable" });
  }
  await edge.settled("a AbortError");
});

test("each unknown option causes one warning, with the likely name", (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const socket = new phoenix.Socket("ws://edge/socket", { transport: class {} });
  const channel = socket.channel("room:1");
  authenticate(socket, () => "", { params: 1 });
  resume(channel, { on_gap: 1 });
  persist(channel, new Storage(), { storeCursor: 1 });
  void send(channel, "m", {}, { idempotencyKey: 1 });
  const filler = /the unknown option | is ignored;|did you mean |"/g;
  assert.deepEqual(warn.mock.calls.map(({ arguments: [text] }) => text.replace(filler, "")), [
    "authenticate: params param?", "resume: on_gap onGap?", "persist: storeCursor cursor?", "send: idempotencyKey key?",
  ]);
});
