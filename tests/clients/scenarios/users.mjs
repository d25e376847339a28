import assert from "node:assert/strict";
import { sign } from "../../phoenixjs/lib/signed.mjs";
import { issue } from "../app.mjs";
import { allNeed, gate, needs } from "../scene.mjs";

const hidesStoredMessages = (named) => needs("store", async (scene) => {
  const room = scene.topic("room");
  const app = await scene.start(room, { store: {}, named });
  app.network.disconnect();
  app.send(room, "secret", "very-last");
  await scene.until("the store must contain the messages", () => app.stores("very-last"));

  const next = await scene.create({ store: { ...app.store }, user: "bob", named });
  next.open(room);
  await next.caughtUp(); // the store is read before the user is known
  next.connect();
  await next.reports("joined", room);
  await next.receives(room, []);
  const seen = next.events.filter((event) => event.event !== "store" && JSON.stringify(event).includes("secret"));
  assert.deepEqual(seen, [], "the next user must not see the message");
  await scene.until("the store must lose the message", () => !next.stores("secret"));
});

export default allNeed("app", {
  "a named user does not see the stored messages of another": hidesStoredMessages(true),
  "the user of a token does not see the stored messages of another": hidesStoredMessages(false),

  async "the next user loads, and does not continue at the cursor"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    await app.receives(room, []);
    app.network.disconnect();
    await scene.stage.publish(room, "for-ada");
    app.logIn("bob");
    await app.caughtUp();
    await app.rejoins(room, () => app.network.restore());
    await app.receives(room, []);
    await app.reports("load", room, 2);
  },

  "a name counts until the subject of the tokens changes": needs("screens", async (scene) => {
    const [room, account, app] = [scene.topic("room"), scene.topic("account"), await scene.create({ named: true })];
    app.token = () => issue(account);
    app.connect();
    await app.join(room);
    const sendBeforeTokenOf = async (subject, id) => {
      const [queued, requests] = [gate(), app.all("token").length];
      app.token = () => queued.then(() => issue(subject));
      await scene.stage.call("disconnect", { user: account });
      await app.reports("token", undefined, requests + 1);
      app.send(room, id);
      await app.caughtUp();
      await app.rejoins(room, () => queued.open());
    };
    await sendBeforeTokenOf(account, "same");
    await app.succeeds("same");
    await app.receives(room, ["same"]);
    await sendBeforeTokenOf("bob", "of-ada");
    await app.fails("of-ada", "user changed");
    await app.reports("load", room, 2);
    app.send(room, "of-bob");
    await app.succeeds("of-bob");
    await app.receives(room, ["same", "of-bob"]);
  }),

  async "tokens that name no user keep the position"(scene) {
    const [room, app] = [scene.topic("short"), await scene.create()];
    app.token = () => sign({ session: scene.topic("session"), exp: Math.floor(Date.now() / 1000) + 3600 });
    app.connect();
    app.open(room, { load: false });
    await app.reports("joined", room);
    app.network.disconnect();
    await scene.stage.publish(room, "missed");
    app.logIn(app.user);
    await app.caughtUp();
    await app.rejoins(room, () => app.network.restore());
    await app.receives(room, ["missed"]);
  },

  "the next user does not get the messages that waited for a load": needs("screens", async (scene) => {
    const [room, app, loaded] = [scene.topic("room"), await scene.start([], { named: true }), gate()];
    const [slow, quick] = [app.screen(room), app.screen(room)];
    slow.load = () => loaded;
    await slow.reports("load");
    await scene.stage.publish(room, "for-ada");
    await quick.receives(["for-ada"]);
    for (const screen of [slow, quick]) await screen.reports("joined");
    const loads = quick.all("load").length;
    await app.rejoins(room, () => app.logIn("bob")); // a load proves no join: it may repeat one that ran out of time
    await quick.reports("load", loads + 1);
    const earlier = slow.ids(); // on a slow machine, the load has run out of time
    loaded.open();
    await scene.stage.publish(room, "for-bob");
    await slow.receives([...earlier, "for-bob"]);
  }),

  "a token that comes after a logout does not give messages to the next user": needs("screens", async (scene) => {
    const [room, app, slow] = [scene.topic("room"), await scene.create(), gate()];
    const { token } = app;
    app.token = () => slow.then(token);
    app.connect();
    app.open(room);
    app.send(room, "old");
    await app.reports("token");
    app.logIn("bob");
    await app.caughtUp();
    slow.open();
    await app.fails("old", "user changed");
  }),

  async "after a disconnect by the backend, only a new token connects"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room, { user: scene.topic("user") });
    const { token, network: { handshakes } } = app;
    const [connections, requests] = [handshakes.length, app.all("token").length];
    app.token = () => assert.fail("logged out");
    await scene.stage.call("disconnect", { user: app.user });
    await scene.until("the client must keep asking for a token", () => app.all("token").length > requests + 2 || handshakes.length > connections);
    assert.equal(handshakes.length, connections, "the client must not connect with its old token");
    app.send(room, "a");
    app.token = token;
    await app.succeeds("a");
  },
});
