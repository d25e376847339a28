import assert from "node:assert/strict";
import { allNeed, failing, gate, needs } from "../scene.mjs";

/** @import { App } from "../app.mjs" */
/** @import { Scene } from "../scene.mjs" */

/**
 * atLastMessage returns an app whose screen has handled one message, and whose listener then gets the message "last".
 * @param {Scene} scene
 * @param {string} room
 * @param {{ ends?: string, ask?: boolean }} fields of the command join
 * @param {() => unknown} [handle] answers the listener of that message, with ask
 */
async function atLastMessage(scene, room, fields, handle = () => null) {
  const app = await scene.start([], { store: {} });
  const screen = await app.screen(room, fields).reports("load");
  screen.handle = (id) => (id === "last" ? handle() : null);
  await isStored(app, await scene.stage.publish(room, "first"));

  const payload = { id: "last", last: true };
  const { cursor } = await scene.stage.call("publish", { topic: room, event: "message", payload });
  await screen.receives(["first", "last"]);
  return { app, screen, cursor };
}

/** @type {(app: App, cursor: string) => Promise<void>} */
const isStored = (app, cursor) => app.scene.until("the store must contain the cursor", () => app.stores(cursor));

/**
 * nextStartReceives checks what a new client with a copy of the store gets, without a load.
 * @type {(app: App, room: string, ids: string[]) => Promise<void>}
 */
async function nextStartReceives(app, room, ids) {
  const next = await app.scene.start(room, { store: { ...app.store } });
  await next.receives(room, ids);
  assert.deepEqual(next.all("load"), [], "a start at the stored cursor must not call onLoad");
}

/** @type {(fields: { ends: string, ask?: boolean }) => (scene: Scene) => Promise<void>} */
const handledOnce = (fields) => needs("screens", async (scene) => {
  const room = scene.topic("room");
  const { app, screen, cursor } = await atLastMessage(scene, room, fields);
  await scene.stage.publish(room, "later");
  await scene.until("the stored cursor must pass the listener", () => app.stores(cursor));

  await nextStartReceives(app, room, ["later"]);
  assert.deepEqual(screen.ids(), ["first", "last"], "a screen that has ended must receive nothing");
});

export default allNeed("store", {
  async "by default, each start loads, and the stored cursor stays as it is"(scene) {
    const room = scene.topic("room");
    const keeper = await scene.start(room, { store: {} });
    await isStored(keeper, await scene.stage.publish(room, "seen"));
    keeper.disconnect();
    await scene.stage.publish(room, "missed");

    const page = await scene.start([], { store: { ...keeper.store } });
    page.open(room, { store_cursor: undefined });
    await page.reports("load", room);
    await page.receives(room, []);
    await page.caughtUp();

    await nextStartReceives(page, room, ["missed"]);
  },

  "a message whose listener leaves is handled once": handledOnce({ ends: "leave" }),
  "a message whose listener leaves and then waits is handled once": handledOnce({ ends: "leave", ask: true }),
  "a message whose listener closes the client is handled once": handledOnce({ ends: "close" }),
  "a message whose listener closes and then waits is handled once": handledOnce({ ends: "close", ask: true }),

  "a listener that leaves and joins at once does not get its message again": needs("screens", async (scene) => {
    const room = scene.topic("room");
    const { screen } = await atLastMessage(scene, room, { ends: "rejoin" });
    await screen.reports("joined", 2);
    await scene.stage.publish(room, "later");
    await screen.receives(["first", "last", "later"]);
  }),

  "the stored cursor waits for a listener whose screen has left": needs("screens", async (scene) => {
    const [room, handled] = [scene.topic("room"), gate()];
    const { app, screen, cursor } = await atLastMessage(scene, room, { ask: true }, () => handled);
    screen.leave();
    await app.caughtUp();
    assert.ok(!app.stores(cursor), "the stored cursor must not pass a listener that is running");

    handled.open();
    await isStored(app, cursor);
  }),

  "a message whose listener leaves and then throws comes again": needs("screens", async (scene) => {
    const room = scene.topic("room");
    const { app } = await atLastMessage(scene, room, { ends: "leave", ask: true }, failing(1));
    await app.complains("out of order");
    await app.caughtUp();
    await nextStartReceives(app, room, ["last"]);
  }),
});
