import assert from "node:assert/strict";
import { allNeed, failing, gate, needs } from "../scene.mjs";

const gaps = (app, topic) => app.all("error").filter(({ gap }) => gap === topic);

/** stuck checks that the next start gets a message whose listener has not succeeded, while another screen has it. */
const stuck = (listener) => needs("screens", needs("store", async (scene) => {
  const [room, app] = [scene.topic("room"), await scene.start([], { store: {} })];
  const [screen, other] = [app.screen(room, { ask: true, load: false }), await app.screen(room).reports("load")];
  const cursor = await scene.stage.publish(room, "first");
  await scene.until("the store must contain the cursor", () => app.stores(cursor));
  await screen.receives(["first"]);
  const [errors, handle] = [app.all("error").length, listener()];
  screen.handle = (id) => (id === "a" ? handle() : null);
  await scene.stage.publish(room, "a");
  await scene.until("onError must hear of the listener", () => app.all("error").length > errors);
  screen.send("b");
  await app.succeeds("b");
  await other.receives(["first", "a", "b"]);
  await app.caughtUp();
  const next = await scene.start(room, { store: { ...app.store } });
  await next.receives(room, ["a", "b"]);
}));

export default allNeed("app", {
  async "callbacks that throw do not stop the client"(scene) {
    const [room, who, app] = [scene.topic("room"), scene.topic("who"), await scene.create({ throwing: true })];
    [app.token, app.load] = [failing(1, app.token), failing(1)];
    app.connect();
    await app.join(room, who);
    await app.complains("out of order");
    await app.rejoins(room, () => app.network.cut());
    app.send(room, "a");
    await app.succeeds("a");
    await app.receives(room, ["a"]);
  },

  async "without onLoad, a gap goes to onError"(scene) {
    const [room, app] = [scene.topic("short"), await scene.start([])];
    app.open(room, { load: false });
    await app.reports("joined", room);
    await app.receives(room, []);
    assert.deepEqual(gaps(app, room), [], "the first join must not count as a gap");
    app.network.disconnect();
    await scene.stage.publish(room, "a", "b", "c", "d", "e");
    app.network.restore();
    await scene.until("the client must report the gap", () => gaps(app, room).length > 0);
    await app.receives(room, []);
  },

  "a slow listener gets a whole burst, or hears of the gap": needs("screens", async (scene) => {
    const [room, app, ready] = [scene.topic("short"), await scene.start([]), gate()];
    const screen = await app.screen(room, { ask: true, load: false }).reports("joined");
    screen.handle = () => ready;
    const total = 1200; // with 4.8 MB
    for (let begin = 0; begin < total; begin += 50) {
      const messages = Array.from({ length: 50 }, (_, n) => ({ topic: room, event: "message", payload: { id: `${begin + n}`, text: "x".repeat(4000) } }));
      await scene.stage.call("publish/batch", { messages });
      await scene.until("the client must keep reading", () => app.network.received.some(({ payload }) => payload.id === `${begin + 49}`) || app.network.frames("phx_join", room).length > 1);
    }
    screen.send("last");
    await app.succeeds("last");
    ready.open();
    for (let count = 0; count <= total; count += 50) {
      await scene.until("the client must deliver the burst, or report the gap", () => screen.ids().length > count || gaps(app, room).length > 0);
    }
  }),

  "a message whose listener throws comes again, or is loaded": needs("screens", async (scene) => {
    const [room, app] = [scene.topic("room"), await scene.start([])];
    const screens = [app.screen(room, { ask: true }), app.screen(room, { ask: true })]; // a driver may have two ways to listen
    for (const screen of screens) {
      screen.handle = failing(1);
      await screen.reports("load");
    }
    await scene.stage.publish(room, "a", "b");
    await app.complains("out of order");
    for (const screen of screens) {
      await scene.until("the screen must receive the next message", () => screen.ids().includes("b"));
      await scene.until("the client must repeat the message, or call onLoad", () => screen.ids().join() === "a,a,b" || screen.all("load").length > 1);
    }
  }),

  "the stored cursor does not pass a listener that throws": stuck(() => failing(1, gate)),
  "the stored cursor does not pass a listener that hangs": stuck(() => gate),

  "a load does not overwrite a newer message": needs("screens", async (scene) => {
    const [room, app, loaded] = [scene.topic("room"), await scene.start([]), gate()];
    const screen = app.screen(room);
    screen.load = () => loaded;
    await screen.reports("load");
    await scene.stage.publish(room, "edit");
    screen.send("a");
    await app.succeeds("a");
    const isEarly = screen.ids().length > 0; // that is right only if the load has run out of time
    loaded.open();
    await screen.receives(["edit", "a"]);
    if (isEarly) await scene.until("a message must wait for the load, or another load must follow", () => screen.all("load").length > 1);
  }),

  "a load that hangs is reported and repeated": needs("screens", async (scene) => {
    const [room, app] = [scene.topic("room"), await scene.start([])];
    const screen = app.screen(room);
    screen.load = gate;
    await screen.reports("load");
    screen.load = () => null;
    await scene.stage.publish(room, "a");
    await screen.reports("load", 2);
    await app.reports("error");
    await screen.receives(["a"]);
  }),
});
