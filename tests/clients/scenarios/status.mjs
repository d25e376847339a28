// What the app learns about messages that keep failing, and about its loads.

import assert from "node:assert/strict";
import { allNeed, failing, gate, needs } from "../scene.mjs";
import { broadcast } from "../stage.mjs";

/** @import { App } from "../app.mjs" */
/** @import { Screen } from "../screen.mjs" */

const down = [503, {}];
const longRetryTime = 60_000;

/** @type {(app: App, id: string) => object[]} the errors that the attempts of a message have caused */
function errorsOf({ network }, id) {
  const refs = network.pushes(id).map(({ ref }) => ref);
  const errors = network.received.filter(({ ref, payload }) => refs.includes(ref) && payload.status === "error");
  return errors.filter(({ payload }) => payload.response.reason !== "earlier push failed");
}

/** @type {(app: App) => object[]} */
const reportsOf = (app) => app.all("error").flatMap(({ stuck }) => stuck ?? []);

/** @type {(app: App, expected: { id: string, topic: string, reason: string }) => Promise<void>} */
async function isReported(app, expected) {
  await app.scene.until("onError must hear of the message that keeps failing", () => reportsOf(app).length > 0);
  const heard = JSON.stringify(reportsOf(app));
  assert.deepEqual(reportsOf(app), [expected], `onError must hear once of "${expected.id}", but it heard ${heard}`);
}

/** @type {(screen: Screen, loaded: boolean, cause?: RegExp) => Promise<void>} */
function shows(screen, loaded, cause = /^$/) {
  return screen.app.scene.until(`the screen must be ${loaded ? "loaded" : "unloaded"} with the cause ${cause}`, () => {
    const latest = screen.all("loaded").at(-1) ?? { loaded: false };
    return latest.loaded === loaded && cause.test(latest.cause ?? "");
  });
}

/** @type {(screen: Screen) => boolean} */
const wasLoaded = (screen) => screen.all("loaded").some(({ loaded }) => loaded);

export default allNeed("status", allNeed("screens", {
  async "the third failure is reported once, and the message arrives in order when the failure ends"(scene) {
    const [chat, reported] = [scene.topic("chat"), gate()];
    const [reader, app] = await Promise.all([scene.start(chat, { user: "bob" }), scene.start(chat)]);
    const failures = { twice: 2, often: 4, behind: 0 };
    scene.stage.handlers.set(chat, async (call) => {
      const count = errorsOf(app, call.payload.id).length;
      if (count === 3) await reported;
      return count < failures[call.payload.id] ? down : broadcast(call);
    });
    app.send(chat, "twice", "often", "behind");
    const expected = { id: "often", topic: chat, reason: "unavailable" };
    await isReported(app, expected).finally(reported.open);
    await app.succeeds("twice", "often", "behind");
    await reader.receives(chat, ["twice", "often", "behind"]);
    await isReported(app, expected);
  },

  async "a message that always fails can be cancelled, and the next one does not wait for its retry time"(scene) {
    const chat = scene.topic("chat");
    const [reader, app] = await Promise.all([scene.start(chat, { user: "bob" }), scene.start(chat)]);
    scene.stage.handlers.set(chat, (call) => (call.payload.id === "bad" ? down : broadcast(call)));
    app.network.tamper = (frame) => {
      const isThird = frame.ref === app.network.pushes("bad")[2]?.ref;
      const response = { reason: "timeout", retry_after_ms: longRetryTime };
      return [isThird ? { ...frame, payload: { status: "error", response } } : frame];
    };
    app.send(chat, "bad", "next");
    await isReported(app, { id: "bad", topic: chat, reason: "timeout" });
    app.do("cancel", { id: "bad" });
    assert.equal((await app.outcome("bad")).event, "failed", "a cancelled message must fail");
    await app.succeeds("next");
    const waited = app.network.pushes("next").at(-1).at - errorsOf(app, "bad")[2].at;
    assert.ok(waited < longRetryTime, `the pause must end with its message, but it took ${Math.round(waited)} ms`);
    await reader.receives(chat, ["next"]);
  },

  "a stored message that always fails is reported without a screen": needs("users", needs("store", async (scene) => {
    const chat = scene.topic("chat");
    const reader = await scene.start(chat, { user: "bob" });
    const first = await scene.create({ expects: true, store: {} });
    scene.stage.handlers.set(chat, (call) => (call.payload.id === "poison" ? down : broadcast(call)));
    first.open(chat);
    first.send(chat, "poison", "harmless");
    await scene.until("the store must contain the messages", () => first.stores("poison") && first.stores("harmless"));
    const app = await scene.start([], { expects: true, store: { ...first.store } });
    await isReported(app, { id: "poison", topic: chat, reason: "unavailable" });
    app.do("cancel", { id: "poison" });
    await scene.until("the next message must arrive", () => reader.ids(chat).length > 0);
    await scene.until("the store must lose the cancelled message", () => !app.stores("poison"));
    await reader.receives(chat, ["harmless"]);
  })),

  async "a message that always ends its channel is reported"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    const payload = { reason: "unavailable" };
    const failure = ({ joinRef }) => ({ joinRef, ref: joinRef, topic: room, event: "phx_error", payload });
    app.network.tamper = (frame) => [frame.ref?.includes(";key=") ? failure(frame) : frame];
    app.send(room, "a");
    await isReported(app, { id: "a", topic: room, reason: "unavailable" });
    app.network.tamper = null;
    await app.succeeds("a");
  },

  async "a message that always ends its connection is reported"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    app.network.tamper = (frame) => (frame.ref?.includes(";key=") ? (app.network.cut(), []) : [frame]);
    app.send(room, "a");
    await isReported(app, { id: "a", topic: room, reason: "connection lost" });
    app.network.tamper = null;
    await app.succeeds("a");
  },

  async "a screen is loaded after its first success, and not from a gap until the next one"(scene) {
    const [room, app] = [scene.topic("short"), await scene.start([])];
    const [screen, first, second] = [app.screen(room), gate(), gate()];
    screen.load = failing(Infinity);
    await shows(screen, false, /out of order/);
    screen.load = () => first;
    await screen.reports("load", screen.all("load").length + 1);
    await shows(screen, false, /./);
    assert.ok(!wasLoaded(screen), "the screen must not be loaded before a load has succeeded");
    first.open();
    await shows(screen, true);

    screen.load = () => second;
    const changes = screen.all("loaded").length;
    await app.rejoins(room, () => app.network.cut());
    await app.receives(room, []);
    const later = screen.all("loaded").slice(changes);
    assert.ok(later.every(({ loaded }) => loaded), "a reconnect without a gap must leave the screen loaded");

    app.network.disconnect();
    await scene.stage.publish(room, "a", "b", "c", "d", "e");
    app.network.restore();
    await shows(screen, false, /.*/);
    second.open();
    await shows(screen, true);
  },

  async "a load that hangs is the cause for its own screen only"(scene) {
    const [room, app] = [scene.topic("room"), await scene.start([])];
    const [screen, other] = [app.screen(room), app.screen(room)];
    screen.load = gate;
    await shows(screen, false, /./);
    await shows(other, true);
    screen.load = () => null;
    await shows(screen, true);
  },

  "a screen that needs no load is loaded from its join": needs("store", async (scene) => {
    const room = scene.topic("room");
    const first = await scene.start(room, { store: {} });
    const cursor = await scene.stage.publish(room, "a");
    await scene.until("the store must contain the cursor", () => first.stores(cursor));
    const app = await scene.create({ store: { ...first.store } });
    const screens = [app.screen(room), app.screen(scene.topic("room"), { load: false })];
    await app.caughtUp();
    assert.ok(!screens.some(wasLoaded), "a screen must not be loaded before its join, which can find a gap");
    app.connect();
    for (const screen of screens) await shows(screen, true);
    assert.deepEqual(screens[0].all("load"), [], "a stored cursor must replace the load");
  }),
}));
