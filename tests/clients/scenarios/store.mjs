import assert from "node:assert/strict";
import { needs } from "../scene.mjs";

/** end takes the network from an app for good, and returns its store at this moment. */
function end(app) {
  app.network.disconnect();
  return { ...app.store };
}

const stores = (scene, app, text) => scene.until(`the store must contain "${text}"`, () => app.stores(text));

/** endAfterWrites is like end. A message can need several writes, so a further one proves that those have ended. */
async function endAfterWrites(scene, app, topic) {
  app.send(topic, "very-last");
  await stores(scene, app, "very-last");
  return end(app);
}

/** offline returns an app with an empty store that tries to connect. */
async function offline(scene, options) {
  const app = await scene.create({ store: {}, named: true, ...options });
  app.network.disconnect();
  app.connect();
  return app;
}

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
    if (scene.driver.features.includes("app")) await next.complains("user changed");
    else await next.fails("never-sent", "user changed");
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

  "writes grow linearly with the queue, and a long queue survives the app": needs("app", needs("store", async (scene) => {
    const [chat, app] = [scene.topic("chat"), await offline(scene)];
    const ids = Array.from({ length: 150 }, (_, n) => `queued-${n}.`);
    app.open(chat);
    for (const id of ids) {
      app.send(chat, { id, text: "x".repeat(500) });
      await stores(scene, app, id);
    }
    const size = Object.values(app.store).join("").length;
    const next = await scene.start(chat, { store: await endAfterWrites(scene, app, chat) });
    await next.succeeds(...ids);
    const handled = scene.stage.calls.filter(({ topic, id }) => topic === chat && ids.includes(id)).map(({ id }) => id);
    assert.deepEqual([...new Set(handled)], ids, "the messages must keep their order");
    await scene.until("the store must lose the messages that have a reply", () => !next.stores("queued-"));
    for (const writer of [app, next]) {
      const written = writer.all("store").reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
      assert.ok(written < 30 * size, `the client must write less than 30 times its queue of ${size} bytes, but it wrote ${written}`);
    }
  })),

  "a message that does not fit affects no other": needs("app", needs("store", async (scene) => {
    const [room, app] = [scene.topic("room"), await offline(scene, { ask_store: true })];
    app.write = ({ value }) => assert.ok((value ?? "").length < 50_000, "the store is full");
    app.open(room);
    app.send(room, "earlier", { id: "photo", text: "x".repeat(60_000) }, "later");
    await stores(scene, app, "later");
    await app.complains("the store is full");
    const next = await scene.start(room, { store: await endAfterWrites(scene, app, room) });
    await next.succeeds("earlier", "later");
    app.network.restore();
    await app.succeeds("photo");
  })),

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
