import assert from "node:assert/strict";
import { needs } from "../scene.mjs";

/** end takes the network from an app for good, and returns its store at this moment. */
function end(app) {
  app.network.disconnect();
  return { ...app.store };
}

const stores = (scene, app, text) => scene.until(`the store must contain "${text}"`, () => app.stores(text));

/** settled returns an app with a store that contains its cursor, behind the message "first". */
async function settled(scene, topic) {
  const app = await scene.start(topic, { store: {} });
  await stores(scene, app, await scene.stage.publish(topic, "first"));
  return app;
}

export default {
  "unsent messages and the cursor survive the app": needs("store", async (scene) => {
    const room = scene.topic("room");
    const [reader, app] = [await scene.start(room, { user: "bob" }), await settled(scene, room)];
    app.network.deaf = true;
    app.send(room, "in-doubt");
    await scene.until("the message must be published", () => reader.ids(room).includes("in-doubt"));
    app.network.disconnect();
    app.send(room, "never-sent");
    await stores(scene, app, "never-sent");
    await scene.stage.publish(room, "missed");

    const next = await scene.create({ store: end(app) });
    next.open(room);
    next.send(room, "new-one");
    next.connect();
    await next.succeeds("in-doubt", "never-sent", "new-one");
    await next.receives(room, ["in-doubt", "missed", "never-sent", "new-one"]);
    await reader.receives(room, ["first", "in-doubt", "missed", "never-sent", "new-one"]);
    assert.equal(next.all("load").length, 0, "a stored cursor must make onLoad unnecessary");
    await scene.until("the store must lose the messages that have a reply", () => !["in-doubt", "never-sent", "new-one"].some((id) => next.stores(id)));
    assert.ok(!next.stores("eyJ"), "the store must contain no token");
  }),

  "a message survives an app that never had a network": needs("store", async (scene) => {
    const [room, app] = [scene.topic("room"), await scene.create({ store: {} })];
    app.token = () => assert.fail("no network");
    app.connect();
    app.open(room);
    app.send(room, "never-sent");
    await stores(scene, app, "never-sent");
    const next = await scene.start(room, { store: end(app) });
    await next.succeeds("never-sent");
  }),

  "a stored cursor does not pass a gap that was not loaded": needs("store", async (scene) => {
    const room = scene.topic("short");
    const app = await settled(scene, room);
    app.load = () => assert.fail("the backend is down");
    app.network.disconnect();
    await scene.stage.publish(room, "a", "b", "c", "d", "e");
    await app.rejoins(room, () => app.network.restore());
    await app.receives(room, ["first"]);
    await app.reports("load", room, 3); // the pause before this call leaves time for a wrong write

    const next = await scene.start(room, { store: end(app) });
    await scene.until("the next start must call onLoad", () => next.all("load").length > 0);
    await stores(scene, next, await scene.stage.publish(room, "later"));
  }),

  "a cursor is not stored before the first load": needs("store", async (scene) => {
    const [room, app] = [scene.topic("room"), await scene.create({ store: {} })];
    app.load = () => assert.fail("the backend is down");
    app.connect();
    await app.join(room);
    await app.receives(room, []);
    await app.reports("load", room, 2);
    const next = await scene.start(room, { store: end(app) });
    await scene.until("the next start must call onLoad", () => next.all("load").length > 0);
  }),

  "another user gets neither the messages nor the cursor": needs("store", async (scene) => {
    const room = scene.topic("room");
    const app = await settled(scene, room);
    app.network.disconnect();
    app.send(room, "never-sent");
    await stores(scene, app, "never-sent");
    await scene.stage.publish(room, "missed");
    const next = await scene.start(room, { store: end(app), user: "bob" });
    await next.fails("never-sent", "user changed");
    await next.receives(room, []);
    await next.reports("load", room);
  }),

  "an excluded sender stays excluded after the end of the app": needs("store", async (scene) => {
    const chat = scene.topic("chat");
    const [reader, app] = [await scene.start(chat, { user: "bob" }), await settled(scene, chat)];
    app.network.deaf = true;
    app.send(chat, "in-doubt");
    await scene.until("the message must be published", () => reader.ids(chat).includes("in-doubt"));
    await stores(scene, app, "in-doubt");
    const next = await scene.start(chat, { store: end(app) });
    await next.succeeds("in-doubt");
    await next.receives(chat, []);
  }),

  "a damaged store counts as empty": needs("store", async (scene) => {
    const room = scene.topic("room");
    const app = await settled(scene, room);
    app.network.disconnect();
    app.send(room, "never-sent");
    await stores(scene, app, "never-sent");
    const next = await scene.start(room, { store: Object.fromEntries(Object.keys(end(app)).map((key) => [key, "{damaged"])) });
    next.send(room, "new-one");
    await next.succeeds("new-one");
    await next.reports("load", room);
  }),
};
