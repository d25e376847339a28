// Each scenario makes every attempt slower than the usual limit, so only a client that adds time passes.
// Limits are counted in heartbeats, because that does not depend on the speed of the machine.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { issue } from "../app.mjs";
import { gate, needs } from "../scene.mjs";
import { broadcast } from "../stage.mjs";

/** @import { App } from "../app.mjs" */

const tooLong = 12_000;
const heartbeat = 2000;
const large = { id: "large", text: "x".repeat(140_000) };
const rate = 20_000; // the large message needs 3.5 heartbeats

/** @type {(app: App, since: number) => object[]} */
const beatsOf = ({ network }, since) => network.frames("heartbeat", "phoenix").filter(({ at }) => at > since);

/** @type {(app: App, room: string) => Promise<void>} ends the slow period, and then lets the connection die */
async function isAlertAgain(app, room) {
  const { network, scene } = app;
  const fast = performance.now();
  network.rate = Infinity;
  await scene.until("heartbeats must continue", () => {
    return beatsOf(app, Math.max(fast, network.handshakes.at(-1).at)).length >= 5;
  });
  const [died, handshakes] = [performance.now(), network.handshakes.length];
  await app.rejoins(room, () => network.silence());
  const unanswered = beatsOf(app, died).filter(({ at }) => at < network.handshakes[handshakes].at).length;
  assert.ok(unanswered <= 2, `the extra time must end, but a dead connection got ${unanswered} heartbeats`);
}

export default {
  async "a handshake gets more time"(scene) {
    const app = await scene.create();
    Object.defineProperty(app.network, "delay", { get: () => sleep(tooLong) });
    app.connect();
    await app.join(scene.topic("room"));
  },

  async "a request for a token gets more time"(scene) {
    const app = await scene.create();
    const { token } = app;
    app.token = () => sleep(tooLong, token());
    app.connect();
    await app.join(scene.topic("room"));
  },

  async "a valid token connects while the request for a better one continues"(scene) {
    const [room, issued] = [scene.topic("room"), gate()];
    const app = await scene.start(room);
    const [{ network }, late] = [app, issue(app.user)];
    let requests = 0;
    app.token = () => (++requests < 3 ? gate() : issued); // the third request has 40 s
    network.forbids = true;
    network.cut();
    await scene.until("the client must repeat a request that hangs", () => requests >= 3);
    await app.rejoins(room, () => (network.forbids = false));
    const before = requests;
    app.token = gate;
    issued.open(late);
    await app.receives(room, []);
    await app.rejoins(room, () => network.cut());
    const isKept = network.handshakes.at(-1).token === late;
    assert.ok(isKept, `the client must connect before request ${before} has timed out, and keep its result`);
  },

  async "a join with a large reply gets more time"(scene) {
    const [room, app] = [scene.topic("document"), await scene.create()];
    app.network.rate = rate;
    app.connect();
    app.open(room, { params: { size: (rate * tooLong) / 1000 } });
    await app.reports("joined", room);
    await app.receives(room, []);
  },

  async "the reply to a join outlasts heartbeats"(scene) {
    const [room, app] = [scene.topic("document"), await scene.create({ heartbeat })];
    app.network.rate = rate;
    app.connect();
    await app.join(scene.topic("room"));
    app.open(room, { params: { size: large.text.length } });
    await app.reports("joined", room);
    await isAlertAgain(app, room);
  },

  async "a replay outlasts heartbeats, which continue"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room, { heartbeat });
    app.network.rate = rate;
    await scene.stage.call("publish", { topic: room, event: "message", payload: large, idempotency_key: large.id });
    await app.receives(room, [large.id]);
    assert.ok(beatsOf(app, app.network.handshakes.at(-1).at).length > 1, "heartbeats must continue during a download");
    await isAlertAgain(app, room);
  },

  async "an upload outlasts heartbeats"(scene) {
    const room = scene.topic("chat");
    const app = await scene.start(room, { heartbeat });
    app.network.rate = rate;
    app.send(room, "before", large, "after");
    await app.succeeds("before", large.id, "after");
    await isAlertAgain(app, room);
  },

  async "the late reply to a push outlasts heartbeats"(scene) {
    const room = scene.topic("chat");
    const app = await scene.start(room, { heartbeat });
    scene.stage.handlers.set(room, () => sleep(500, { reply: { response: large } }));
    app.network.rate = rate;
    app.send(room, "request");
    await app.succeeds("request");
    await isAlertAgain(app, room);
  },

  async "a push that the edge holds for 70 s causes no copy, no reconnect and no report"(scene) {
    const chat = scene.topic("chat");
    const app = await scene.start(chat);
    const reports = () => app.all("error").filter(({ stuck }) => stuck);
    const counts = () => [app.network.handshakes.length, app.all("joined").length, reports().length];
    const before = counts();
    const held = gate();
    scene.stage.handlers.set(chat, (call) => held.then(() => broadcast(call)));
    app.send(chat, "slow");
    await scene.until("the client must push", () => app.network.pushes("slow").length > 0);
    held.open(await sleep(70_000));
    await app.succeeds("slow");
    const errors = app.network.received.flatMap(({ payload }) => payload.response?.reason ?? []);
    assert.equal(app.network.pushes("slow").length, 1, `the client must push once, but it repeated after [${errors}]`);
    assert.deepEqual(counts(), before, "the client must neither connect, nor join, nor report the message meanwhile");
  },

  "a poll gets more time": needs("longpoll", async (scene) => {
    const room = scene.topic("room");
    const app = await scene.start(room, { transport: "longpoll" });
    app.network.rate = large.text.length / 22; // phoenix.js allows 20 s
    await scene.stage.call("publish", { topic: room, event: "message", payload: large, idempotency_key: large.id });
    await app.receives(room, [large.id]);
  }),
};
