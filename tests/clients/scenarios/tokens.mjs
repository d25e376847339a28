import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { issue } from "../app.mjs";
import { gate } from "../scene.mjs";

const grace = 1000; // token_grace of the edges

/**
 * expiring returns an app that has joined the topics with a token that expires soon, and a function
 * that waits until all its tokens so far are past the grace time. A slow client gets longer tokens.
 */
async function expiring(scene, topics, options) {
  const app = await scene.create(options);
  let [seconds, end] = [2, 0];
  app.token = () => {
    seconds *= 2;
    end = Date.now() + 1000 * seconds;
    return issue(app.user, seconds);
  };
  app.connect();
  await app.join(...topics);
  app.token = () => issue(app.user);
  return [app, () => sleep(Math.max(end + grace + 200 - Date.now(), 0))];
}

function neverAnonymous(scene, chat) {
  const users = scene.stage.calls.filter(({ topic }) => topic === chat).map(({ user }) => user);
  assert.ok(users.every((user) => user === "ada"), `the handler must receive the user with each push, but it received ${JSON.stringify(users)}`);
}

/** unsent returns an app whose message "old" has found no network, and a reader. */
async function unsent(scene, room) {
  const [reader, app] = await Promise.all([scene.start(room, { user: "reader" }), scene.start(room)]);
  app.network.disconnect();
  app.send(room, "old");
  return [app, reader];
}

const authors = (reader) => reader.all("message").filter(({ payload }) => payload.from).map(({ payload }) => `${payload.id} from ${payload.from}`);

export default {
  async "an expired token is renewed on the open connection"(scene) {
    const room = scene.topic("room");
    const [app, expired] = await expiring(scene, [room], { mount: "/open" }); // 1 s of grace needs a fast machine
    const connections = app.network.handshakes.length;
    await expired();
    app.send(room, "a");
    await app.succeeds("a");
    await app.receives(room, ["a"]);
    assert.equal(app.network.handshakes.length, connections, "a renewal must not need a new connection");
  },

  async "a failed request is repeated, and the handler never misses the user"(scene) {
    const chat = scene.topic("chat");
    const [app, expired] = await expiring(scene, [chat], { mount: "/open" });
    let requests = 0;
    app.token = () => (assert.ok(++requests > 2, "the backend is down"), issue(app.user));
    await scene.until("the client must repeat a failed request for a token", () => requests > 2); // no push reminds it
    await expired();
    app.send(chat, "a");
    await app.succeeds("a");
    neverAnonymous(scene, chat);
  },

  async "a push after a late join waits for the new token"(scene) {
    const [chat, issued] = [scene.topic("chat"), gate()];
    const [app, expired] = await expiring(scene, [scene.topic("plain")], { mount: "/open" });
    app.token = () => issued.then(() => issue(app.user));
    await expired();
    app.open(chat);
    app.send(chat, "a");
    await Promise.race([app.outcome("a"), sleep(2000)]);
    issued.open();
    await app.succeeds("a");
    neverAnonymous(scene, chat);
  },

  async "a token that comes after the grace time lets the channels join again"(scene) {
    const [room, issued] = [scene.topic("room"), gate()];
    const [app, expired] = await expiring(scene, [room], { mount: "/open" }); // the socket stays
    app.token = () => issued.then(() => issue(app.user));
    await expired();
    await scene.stage.publish(room, "a");
    issued.open();
    await app.receives(room, ["a"]);
  },

  async "a token that comes after the grace time lets the client connect again"(scene) {
    const [chat, issued] = [scene.topic("chat"), gate()];
    const [app, expired] = await expiring(scene, [chat]); // the edge closes this socket
    app.token = () => issued.then(() => issue(app.user));
    await expired();
    app.send(chat, "a");
    issued.open();
    await app.succeeds("a");
    neverAnonymous(scene, chat);
  },

  async "a client does not connect with an expired token"(scene) {
    const chat = scene.topic("chat");
    const [app, expired] = await expiring(scene, [chat], { mount: "/open" }); // the edge would admit it without a user
    app.token = () => assert.fail("the backend is down");
    app.network.disconnect();
    app.send(chat, "a");
    await expired();
    app.network.restore();
    const requests = app.all("token").length;
    await scene.until("the client must ask for a token", () => app.all("token").length > requests || app.outcomes.has("a"));
    app.token = () => issue(app.user);
    await app.succeeds("a");
    neverAnonymous(scene, chat);
  },

  async "a token that expires during the handshake does not make the client anonymous"(scene) {
    const chat = scene.topic("chat");
    const app = await scene.start(chat, { mount: "/open" });
    const { network } = app;
    const [seconds, handshakeTimeout] = [4, 10_000];
    // A slow round is repeated: its token may have expired before the handshake, or the client may have given that up.
    for (const id of ["a", "b", "c", "d"]) {
      const [start, earlier] = [performance.now(), network.handshakes.length];
      app.token = () => {
        app.token = () => issue(app.user);
        network.delay = sleep(1000 * seconds + grace + 200);
        return issue(app.user, seconds);
      };
      app.disconnect();
      app.connect();
      app.send(chat, id);
      await app.succeeds(id);
      neverAnonymous(scene, chat);
      if (network.handshakes[earlier].at - start < 1000 * (seconds - 1) && performance.now() - start < handshakeTimeout) return;
    }
  },

  async "a token that has expired before the app returns it does not make the client anonymous"(scene) {
    const [chat, app] = [scene.topic("chat"), await scene.create({ mount: "/open" })];
    const cached = [issue(app.user, -60)];
    app.token = () => cached.pop() ?? issue(app.user);
    app.open(chat);
    app.send(chat, "a");
    app.connect();
    await app.succeeds("a");
    neverAnonymous(scene, chat);
  },

  async "a rejected token is replaced, and a valid one is kept"(scene) {
    const [room, app] = [scene.topic("room"), await scene.create({ user: scene.topic("user") })];
    const tokens = [`${issue(app.user)}x`];
    app.token = () => tokens.pop() ?? issue(app.user);
    app.connect();
    await app.join(room);

    const { handshakes } = app.network;
    const count = handshakes.length;
    await app.rejoins(room, () => app.network.cut());
    assert.equal(handshakes[count].token, handshakes[count - 1].token, "a reconnect must keep a valid token");

    const kicked = handshakes.at(-1);
    await app.rejoins(room, () => scene.stage.call("disconnect", { user: app.user }));
    assert.notEqual(handshakes.at(-1).token, kicked.token, "a client that a backend has disconnected must get a new token");
  },

  async "unsent messages continue for the same user"(scene) {
    const room = scene.topic("room");
    const [app, reader] = await unsent(scene, room);
    app.disconnect();
    app.connect();
    app.network.restore();
    await app.succeeds("old");
    await reader.receives(room, ["old"]);
  },

  async "unsent messages do not go out under the next user"(scene) {
    const room = scene.topic("room");
    const [app, reader] = await unsent(scene, room);
    app.disconnect();
    await app.caughtUp();
    app.user = "bob";
    app.connect();
    app.send(room, "new");
    app.network.restore();
    await app.fails("old", "user changed");
    await app.succeeds("new");
    await reader.receives(room, ["new"]);
    assert.deepEqual(authors(reader), ["new from bob"]);
  },

  async "a renewal that names another user ends the messages of the first"(scene) {
    const room = scene.topic("room");
    const reader = await scene.start(room, { user: "reader" });
    const [app, expired] = await expiring(scene, [room]);
    const issued = gate();
    app.token = () => issued.then(() => issue("bob"));
    await expired();
    app.send(room, "old");
    await app.caughtUp();
    issued.open();
    await app.fails("old", "user changed");
    app.send(room, "new");
    await app.succeeds("new");
    await reader.receives(room, ["new"]);
    assert.deepEqual(authors(reader), ["new from bob"]);
  },
};
