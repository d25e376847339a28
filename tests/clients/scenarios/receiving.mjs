import assert from "node:assert/strict";
import { gate, needs } from "../scene.mjs";
import { broadcast } from "../stage.mjs";

export default {
  async "missed messages arrive once and in order, without a load"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    await scene.stage.publish(room, "a");
    await app.receives(room, ["a"]);
    app.network.deaf = true;
    await scene.stage.publish(room, "b");
    app.network.disconnect();
    await scene.stage.publish(room, "c", "d");
    app.network.restore();
    await app.receives(room, ["a", "b", "c", "d"]);
    await app.reports("load", room);
    app.loadedOnce("only the first join may call onLoad");
  },

  async "a repeated position is dropped, and a skipped one is fetched"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    const skipped = new Set(["c"]);
    app.network.tamper = (frame) => (frame.payload.id === "a" ? [frame, frame] : skipped.delete(frame.payload.id) ? [] : [frame]);
    await scene.stage.publish(room, "a", "b", "c", "d");
    await app.receives(room, ["a", "b", "c", "d"]);
  },

  async "a presence event from a backend moves the cursor like any message"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    for (const event of ["presence_state", "presence_diff"]) await scene.stage.call("publish", { topic: room, event, payload: event === "presence_diff" ? { joins: {}, leaves: {} } : {} });
    await app.receives(room, []);
  },

  async "a position of another history is a gap"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    await app.reports("load", room);
    app.network.tamper = (frame) => [frame.payload.id === "a" ? { ...frame, ref: "s:zz:1" } : frame];
    await scene.stage.publish(room, "a");
    await app.reports("load", room, 2);
  },

  async "a gap calls onLoad until it succeeds"(scene) {
    const room = scene.topic("short");
    const app = await scene.start(room);
    await app.reports("load", room);
    let failures = 0;
    app.load = () => assert.ok(++failures > 2, "the backend is down");
    app.network.disconnect();
    await scene.stage.publish(room, "a", "b", "c", "d", "e");
    await app.rejoins(room, () => app.network.restore());
    await app.reports("load", room, 4);
    await app.receives(room, []);
  },

  async "without a history, each join calls onLoad"(scene) {
    const room = scene.topic("plain");
    const app = await scene.start(room);
    await app.reports("load", room);
    await app.rejoins(room, () => app.network.cut());
    await app.reports("load", room, 2);
  },

  async "the app's disconnect keeps the cursor"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    app.disconnect();
    await app.caughtUp();
    await scene.stage.publish(room, "a", "b");
    app.connect();
    await app.receives(room, ["a", "b"]);
  },

  async "heartbeats find a connection that has fallen silent"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room, { heartbeat: 2000 });
    app.network.silence();
    await scene.stage.publish(room, "a");
    app.send(room, "b");
    await app.succeeds("b");
    await app.receives(room, ["a", "b"]);
  },

  async "an excluded sender stays excluded after a reconnect"(scene) {
    const [chat, stored] = [scene.topic("chat"), gate()];
    const [app, other] = await Promise.all([scene.start(chat), scene.start(chat, { user: "bob" })]);

    // The message is published while its sender is away, so a replay has it.
    app.network.deaf = true;
    app.send(chat, "replayed");
    await scene.until("the other client must receive the message", () => other.ids(chat).length > 0);
    await app.rejoins(chat, () => app.network.restore());
    await app.succeeds("replayed");

    // The call of the old connection publishes the message after the sender has returned.
    const repeated = gate();
    let calls = 0;
    scene.stage.handlers.set(chat, (call) => (++calls === 1 ? stored : repeated).then(() => broadcast(call)));
    app.send(chat, "live");
    await scene.until("the handler must receive the push", () => calls > 0);
    await app.rejoins(chat, () => app.network.cut());
    stored.open();
    await scene.until("the other client must receive the message", () => other.ids(chat).length > 1);
    repeated.open();
    await app.succeeds("live");
    await app.receives(chat, []);
    await other.receives(chat, ["replayed", "live"]);
  },

  async "a channel that the server closes stays closed"(scene) {
    const [chat, room, held] = [scene.topic("chat"), scene.topic("room"), gate()];
    const app = await scene.start([chat, room]);
    scene.stage.handlers.set(chat, () => held.then(() => ({})));
    app.send(chat, "a");
    await scene.until("the client must push", () => app.network.pushes("a").length > 0);
    await scene.stage.call("channels/close", { topic: chat, all_users: true });
    await app.reports("closed", chat);
    await app.fails("a", "channel closed").finally(held.open);
    const before = app.network.written.length;
    await app.rejoins(room, () => app.network.cut());
    await app.receives(room, []);
    assert.ok(!app.network.written.slice(before).some(({ topic, event }) => topic === chat && event === "phx_join"), "the client must not join a closed channel");
  },

  "the presence list follows joins and leaves, also across a reconnect": needs("presence", async (scene) => {
    const who = scene.topic("who");
    const app = await scene.start(who);
    const lists = (keys) => scene.until(`the presence list must be [${keys}]`, () => app.all("presence", who).at(-1)?.keys.toSorted().join() === keys);
    const bob = await scene.start(who, { user: "bob" });
    await lists("ada,bob");
    app.network.disconnect();
    bob.leave(who);
    const eve = await scene.start(who, { user: "eve" });
    app.network.restore();
    await lists("ada,eve");
    eve.leave(who);
    await lists("ada");
  }),
};
