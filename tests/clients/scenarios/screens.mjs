import assert from "node:assert/strict";
import { allNeed, needs } from "../scene.mjs";

const leaves = (app, topic) => app.scene.until("the client must leave the topic", () => app.network.frames("phx_leave", topic).length > 0);

/** closed returns an app without a network, whose only screen has sent "typed" and left. */
async function closed(scene, room, options, leave) {
  const app = await scene.start([], options);
  const screen = await app.screen(room).reports("load");
  app.network.disconnect();
  screen.send("typed");
  if (app.store) await scene.until("the store must contain the message", () => app.stores("typed"));
  screen.leave(leave);
  await app.caughtUp();
  return app;
}

export default allNeed("screens", {
  async "two screens share one join, and the last one leaves"(scene) {
    const [room, app] = [scene.topic("room"), await scene.start([])];
    const first = await app.screen(room).reports("load");
    // After a success, no time limit can explain a further load.
    const isLoaded = () => first.all("loaded").some(({ loaded }) => loaded);
    if (scene.driver.features.includes("status")) await scene.until("the screen must be loaded", isLoaded);
    const joins = app.network.frames("phx_join", room).length;
    const second = await app.screen(room).reports("load");
    await scene.stage.publish(room, "a");
    await first.receives(["a"]);
    first.leave();
    first.leave();
    first.send("late");
    await app.fails("late", "channel closed");
    second.send("b");
    await second.receives(["a", "b"]);
    await first.receives(["a"]);
    app.loadedOnce("a further screen must not let the first one load again", first);
    assert.equal(app.network.frames("phx_join", room).length, joins, "a further screen must not join again");
    second.leave();
    await leaves(app, room);
  },

  async "the message of a closed screen goes out, and then the client leaves"(scene) {
    const room = scene.topic("room");
    const [reader, app] = [await scene.start(room, { user: "bob" }), await closed(scene, room)];
    app.network.restore();
    await app.succeeds("typed");
    await reader.receives(room, ["typed"]);
    await leaves(app, room);
    assert.deepEqual(app.ids(room), [], "a closed screen must receive nothing");
  },

  "a screen that opens again gets its unsent message once": needs("store", async (scene) => {
    const room = scene.topic("room");
    const app = await closed(scene, room, { store: {} });
    const screen = await app.screen(room).reports("restored");
    screen.send("next");
    app.network.restore();
    await screen.receives(["typed", "next"]);
    assert.deepEqual(screen.all("restored").map(({ id }) => id), ["typed"], "onRestore must receive the message once");
  }),

  "the message of a closed screen survives the app": needs("store", async (scene) => {
    const room = scene.topic("room");
    const app = await closed(scene, room, { store: {} });
    const next = await scene.start(room, { store: { ...app.store } });
    await next.succeeds("typed");
  }),

  "a discarded message leaves the store": needs("store", async (scene) => {
    const room = scene.topic("room");
    const app = await closed(scene, room, { store: {} }, { discard: true });
    await app.fails("typed", "channel closed");
    await scene.until("the store must lose the message", () => !app.stores("typed"));
  }),

  async "the server closes all screens"(scene) {
    const [room, app] = [scene.topic("room"), await scene.start([])];
    const screens = [await app.screen(room).reports("joined"), await app.screen(room).reports("joined")];
    await scene.stage.call("channels/close", { topic: room, all_users: true });
    for (const screen of screens) await screen.reports("closed");
  },
});
