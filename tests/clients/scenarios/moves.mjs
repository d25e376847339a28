// The network adds the announcement of a move, because these scenarios share their edge. The random runs of a fleet
// have real drains.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

const announcement = { joinRef: null, ref: null, topic: "phoenix", event: "skein:move", payload: { reason: "drain" } };
const repeatedMove = 5000;

/** announceAfter lets the announcement follow the next frame with this event. No close follows it. */
function announceAfter(network, event) {
  network.tamper = (frame) => {
    if (frame.event !== event) return [frame];
    network.tamper = null;
    return [frame, announcement];
  };
}

/** pauseOf returns the milliseconds from the latest announcement to the next handshake, or undefined. */
function pauseOf({ handshakes, received }) {
  const moved = received.findLast(({ event }) => event === announcement.event);
  const next = moved && handshakes.find(({ at }) => at > moved.at);
  return next && next.at - moved.at;
}

export default {
  async "a moved client leaves before the close, keeps its token, and loses nothing"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    announceAfter(app.network, "message");
    await app.rejoins(room, () => scene.stage.publish(room, "a", "b"));
    app.send(room, "c");
    await app.succeeds("c");
    await app.receives(room, ["a", "b", "c"]);
    assert.equal(app.all("token").length, 1, "a move must not cause a request for a token");
    assert.deepEqual(app.all("error"), [], "a move is no error");
  },

  // A slow machine can only delay a client, so the scenario tries until all have been quick once. With a random pause,
  // that happens in one of 400,000 rounds.
  async "a moved client returns without a pause"(scene) {
    const room = scene.topic("room");
    const apps = await Promise.all(Array.from({ length: 8 }, () => scene.start(room)));
    const demand = "the clients must return without a pause";
    const end = performance.now() + scene.patience(demand);

    for (let round = 1; ; round++) {
      for (const { network } of apps) announceAfter(network, "message");
      await scene.stage.publish(room, `move-${round}`);
      await scene.until("the clients must join again", () => apps.every((app) => app.all("joined").length > round));

      const pauses = apps.map(({ network }) => Math.round(pauseOf(network)));
      if (Math.max(...pauses) < 200) return;
      assert.ok(performance.now() < end, `${demand}, but they waited ${pauses} ms`);
      await sleep(repeatedMove + 1000);
    }
  },

  async "repeated moves keep their pauses"(scene) {
    const app = await scene.create();
    const { network } = app;
    network.tamper = (frame) => (frame.event === "skein:user" ? [frame, announcement] : [frame]);
    app.connect();
    await scene.until("the client must return after each move", () => network.handshakes.length > 14);

    // Twelve pauses of up to a second fit into 1.5 s once in about four million runs.
    const moves = network.received.filter(({ event }) => event === announcement.event).slice(1, 13);
    const pauses = moves.map((move) => network.handshakes.find(({ at }) => at > move.at).at - move.at);
    const total = Math.round(pauses.reduce((a, b) => a + b));
    assert.ok(total > 1500, `the client must pause after repeated moves, but twelve pauses took ${total} ms`);
  },

  async "a moved client backs off if no edge is there"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    const { network } = app;
    network.offline = true;
    announceAfter(network, "message");
    await scene.stage.publish(room, "a");
    await scene.until("the client must try again", () => network.handshakes.length > 2);

    const first = network.handshakes[1];
    await scene.until("a second must pass", () => performance.now() > first.at + 1000);
    const attempts = network.handshakes.slice(1).filter(({ at }) => at < first.at + 1000);
    assert.ok(attempts.length <= 7, "the client must pause between its attempts");
    await app.rejoins(room, () => (network.offline = false));
  },
};
