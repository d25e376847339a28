// The network names the retry times, because those of a real edge depend on its load. A slow
// client only waits longer, so these scenarios check no upper limit.

import assert from "node:assert/strict";

const retryTime = 3000;
const precision = 50; // of timers

function waited(what, from, to) {
  assert.ok(to.at - from.at >= retryTime - precision, `the client must wait ${retryTime} ms after a refused ${what}, but it waited ${Math.round(to.at - from.at)} ms`);
}

/** refuse lets the next reply to a frame with this event be a refusal, and returns a function that finds it. */
function refuse(network, event) {
  network.tamper = (frame) => {
    if (frame.event !== "phx_reply" || network.written.findLast(({ ref }) => ref === frame.ref)?.event !== event) return [frame];
    network.tamper = null;
    return [{ ...frame, payload: { status: "error", response: { reason: "overloaded", retry_after_ms: retryTime } } }];
  };
  return () => network.received.find(({ payload }) => payload.response?.retry_after_ms === retryTime);
}

export default {
  async "a refused connection waits for the retry time, and keeps its token"(scene) {
    const app = await scene.create();
    app.network.refusal = retryTime;
    app.connect();
    await app.join(scene.topic("room"));
    const [refused, next] = app.network.handshakes;
    waited("connection", refused, next);
    assert.equal(next.token, refused.token, "a refusal must not cause a request for a token");
  },

  async "a refused join waits for the retry time"(scene) {
    const app = await scene.start([]);
    const refusal = refuse(app.network, "phx_join");
    await app.join(scene.topic("room"));
    waited("join", refusal(), app.network.written.findLast(({ event }) => event === "phx_join"));
  },

  async "a refused push waits for the retry time"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    const refusal = refuse(app.network, "message");
    app.send(room, "a");
    await app.succeeds("a");
    waited("push", refusal(), app.network.pushes("a").at(-1));
    await app.receives(room, ["a"]);
  },

  async "failed connections back off"(scene) {
    const app = await scene.create();
    app.network.offline = true;
    app.connect();
    // Six pauses of up to 1, 2, 4, 8, 10 and 10 s fit into one second once in about five million runs.
    await scene.until("the client must try again", () => app.network.handshakes.length > 1);
    const [first] = app.network.handshakes;
    await scene.until("a second must pass", () => performance.now() > first.at + 1000);
    assert.ok(app.network.handshakes.filter(({ at }) => at < first.at + 1000).length <= 6, "the client must pause between its attempts");
    app.network.offline = false;
    await app.join(scene.topic("room"));
  },
};
