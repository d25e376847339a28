import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { needs } from "../scene.mjs";
import { broadcast, maxFrame } from "../stage.mjs";

const sized = (id, size) => ({ id, text: "x".repeat(size) });

/** onlyTheLargeFail sends two large messages on one channel, and small ones there and on another. */
async function onlyTheLargeFail(scene, app, size) {
  const [files, chat] = [scene.topic("room"), scene.topic("room")];
  await app.join(files, chat);
  app.send(files, sized("photo", size), sized("film", size + 100), "after");
  app.send(chat, "small");
  await app.succeeds("small");
  await app.fails("photo", "message too large");
  await app.fails("film", "message too large");
  await app.succeeds("after");
  await app.receives(files, ["after"]);
}

export default {
  async "messages wait for the join, and arrive once although replies are lost"(scene) {
    const room = scene.topic("room");
    const [reader, app] = [await scene.start(room, { user: "bob" }), await scene.create()];
    const ids = Array.from({ length: 100 }, (_, n) => `m${n}`);
    app.open(room);
    app.send(room, ...ids.slice(0, 50));
    app.connect();
    await app.succeeds(...ids.slice(0, 50));
    app.network.deaf = true;
    app.send(room, ...ids.slice(50));
    await scene.until("the message must be published", () => reader.ids(room).includes("m50"));
    app.network.restore();
    await app.succeeds(...ids);
    await Promise.all([reader.receives(room, ids), app.receives(room, ids)]);
  },

  async "a temporary error is repeated in order, and a final one fails alone"(scene) {
    const chat = scene.topic("chat");
    const [reader, app] = await Promise.all([scene.start(chat, { user: "bob" }), scene.start(chat)]);
    const errors = { a: [[503, {}], [504, {}]], b: [{ reply: { status: "error", response: { reason: "spam" } } }], c: [[429, {}]] };
    scene.stage.handlers.set(chat, (call) => errors[call.payload.id]?.shift() ?? broadcast(call));
    app.send(chat, "a", "b", "c", "d");
    await app.succeeds("a", "c", "d");
    await app.fails("b", "spam");
    assert.deepEqual(app.outcomes.get("d").response, { id: "d" }, "a send must return the response of its reply");
    await reader.receives(chat, ["a", "c", "d"]);
  },

  async "a push that is under way is not repeated"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    app.network.rate = 2000; // the upload needs longer than the 10 s after which libraries give up
    app.send(room, sized("upload", 24_000));
    await scene.until("the client must push", () => app.network.pushes("upload").length > 0);
    await sleep(1000);
    app.network.rate = Infinity;
    await app.succeeds("upload");
    const joins = app.network.pushes("upload").map(({ joinRef }) => joinRef);
    assert.ok(joins.length <= app.all("joined").length, `the client must push once on each join, but it pushed on the joins [${joins}]`);
  },

  async "a leave that discards fails the messages that wait"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    app.network.disconnect();
    app.send(room, "a");
    app.leave(room);
    await app.fails("a", "channel closed");
  },

  async "the queue has a limit"(scene) {
    const [room, app] = [scene.topic("room"), await scene.create()];
    app.open(room);
    app.send(room, ...Array.from({ length: 5001 }, (_, n) => `m${n}`));
    await app.fails("m5000", "queue full");
    assert.equal(app.outcomes.size, 1, "5,000 messages must wait");
  },

  async "JSON that would close the connection is refused"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    const nested = (levels) => (levels === 0 ? {} : { inner: nested(levels - 1) });
    app.send(room, { id: "deep", ...nested(600) }, { id: "fine", text: "größe 😀" });
    assert.equal((await app.outcome("deep")).event, "failed", "a payload with 600 levels must fail");
    await app.succeeds("fine");
    await app.receives(room, ["fine"]);
    assert.equal(app.all("message")[0].payload.text, "größe 😀");
  },

  async "a message that is too large fails alone"(scene) {
    const app = await scene.start([]);
    await onlyTheLargeFail(scene, app, maxFrame + 1);
  },

  async "a message that is too large fails alone behind a proxy that loses close frames"(scene) {
    const app = await scene.start([]);
    app.network.lostCloses = 2;
    await onlyTheLargeFail(scene, app, maxFrame + 1);
  },

  "a message that is too large for a proxy fails alone over long-poll": needs("longpoll", async (scene) => {
    const app = await scene.start([], { transport: "longpoll" });
    app.network.maxBody = 100_000;
    await onlyTheLargeFail(scene, app, 100_001);
  }),

  async "a broken network does not make a large message too large"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    app.network.rate = 20_000;
    app.send(room, sized("photo", 200_000));
    for (let attempt = 1; attempt <= 5 && !app.outcomes.has("photo"); attempt++) {
      await scene.until("the client must push again", () => app.network.pushes("photo").length >= attempt || app.outcomes.has("photo"));
      app.network.cut();
    }
    app.network.rate = Infinity;
    await app.succeeds("photo");
  },
};
