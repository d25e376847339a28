// To whom the unsent messages of clients/js belong, and how a store keeps them. tests/clients has
// the cases that all clients share.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { authenticate, identify, persist, resume, send } from "../../../clients/js/src/index.js";
import { versions } from "../lib/client.mjs";
import { Edge, settle } from "../../../clients/js/src/testing/scripted-edge.mjs";
import { sign } from "../lib/signed.mjs";

/** relogin ends the connection as a page does, and begins the next one. */
async function relogin(edge, change) {
  edge.socket.disconnect();
  edge.close(1000);
  await edge.pass(3000);
  change();
  edge.socket.connect();
  await settle();
  await edge.join();
}

/** kick ends the connection as a backend does, and joins after the request for a new token. */
async function kick(edge) {
  edge.close(1001);
  await edge.pass(10);
  await edge.join();
}

/** Storage responds later, as AsyncStorage does. */
class Storage extends Map {
  getItem = async (key) => this.get(key) ?? null;
  setItem = async (key, value) => void this.set(key, value);
  removeItem = async (key) => void this.delete(key);

  /** pushKeys returns those of the stored messages: first of the page of an earlier release, and then the others. */
  pushKeys() {
    const own = [...this.keys()].filter((key) => key.startsWith("skein:m:")).sort();
    const old = this.get("skein:unsent:room:1")?.matchAll(/"key":"(\w+)"/g) ?? [];
    return [...Array.from(old, ([, key]) => key), ...own.map((key) => JSON.parse(this.get(key))[1])];
  }
}

for (const [version, phoenix] of Object.entries(versions)) {
  describe(version, () => {
    for (const [name, [first, second, continues]] of Object.entries({
      "the same parameters": [{ user: "ada" }, { user: "ada" }, true],
      "other parameters": [{ user: "ada" }, { user: "bob" }, false],
      "a new token of the user": [{ token: sign({ sub: "zoë", jti: "1" }) }, { token: sign({ sub: "zoë", role: "staff" }) }, true],
      "a token of another user": [{ token: sign({ sub: "ada" }) }, { token: sign({ sub: "bob" }) }, false],
      "a new token with the same claims": [{ token: sign({ uid: 1, iat: 1 }) }, { token: sign({ uid: 1, iat: 2 }) }, true],
      "a token with other claims": [{ token: sign({ uid: 1 }) }, { token: sign({ uid: 2 }) }, false],
      "another opaque token": [{ token: "SFMyNTY.a.b" }, { token: "SFMyNTY.c.d" }, false],
    })) {
      test(`after a disconnect and ${name}, a message ${continues ? "continues" : "is rejected"}`, async (t) => {
        let params = first;
        const edge = await new Edge(t, phoenix, { params: () => params }).join();
        edge.send("a");
        edge.expect("key=a");
        await relogin(edge, () => (params = second));
        edge.expect(...(continues ? ["key=a"] : []));
        await edge.settled(...(continues ? [] : ["a user changed"]));
      });
    }

    test("identify knows better than the tokens", async (t) => {
      let [user, tokens] = ["ada", 0];
      const edge = new Edge(t, phoenix, {}, (socket) => {
        identify(socket, () => user);
        authenticate(socket, () => `opaque-${++tokens}`);
      });
      await edge.join();
      edge.send("a");
      await relogin(edge, () => {});
      edge.expect("key=a", "key=a");
      await relogin(edge, () => (user = "bob"));
      edge.expect();
      await edge.settled("a user changed");
    });

    test("a new user sends nothing on the connection of the old one", async (t) => {
      let user = "ada";
      const edge = await new Edge(t, phoenix, {}, (socket) => identify(socket, () => user)).join();
      const { conn } = edge;
      user = "bob";
      edge.send("b");
      await edge.pass(3000);
      edge.expect();
      assert.notEqual(edge.conn, conn);
      await edge.join();
      edge.expect("key=b");
    });

    test("a token that arrives after a disconnect and a connect gives no earlier message to its user", async (t) => {
      const requests = [];
      const edge = new Edge(t, phoenix, {}, (socket) => authenticate(socket, () => new Promise((resolve) => requests.push(resolve))));
      edge.send("a");
      edge.socket.disconnect();
      edge.socket.connect();
      for (const respond of requests) respond(sign({ sub: "bob" }));
      await settle();
      await edge.join();
      edge.expect();
      await edge.settled("a user changed");
    });

    for (const source of ["a request from before the logout", "a refresh after the logout"]) {
      test(`${source} does not give a message to the next user`, async (t) => {
        const requests = [];
        let tokens;
        const edge = new Edge(t, phoenix, {}, (socket) => (tokens = authenticate(socket, () => new Promise((resolve) => requests.push(resolve)))));
        const respond = () => settle().then(() => requests.at(-1)(sign({ sub: "bob" }))).then(settle);
        edge.send("a");
        edge.socket.disconnect();
        await settle();
        if (source.includes("refresh")) tokens.refresh();
        await respond();
        edge.socket.connect();
        await respond();
        await edge.join();
        edge.expect();
        await edge.settled("a user changed");
      });
    }

    for (const [name, reconnect] of Object.entries({ "the backend": kick, "the page": (edge) => relogin(edge, () => {}) })) {
      test(`after a disconnect by ${name}, another sub replaces an unchanged result of identify`, async (t) => {
        let tokens = 0;
        const edge = new Edge(t, phoenix, {}, (socket) => {
          identify(socket, () => "ada");
          authenticate(socket, () => sign({ sub: `account-${++tokens}` }));
        });
        await edge.join();
        edge.send("a");
        edge.expect("key=a");
        await reconnect(edge);
        edge.send("b");
        edge.expect("key=b");
        await edge.settled("a user changed");
        assert.equal(tokens, 2);
      });
    }

    test("a tab of the earlier user leaves the stored messages of the next one alone", async (t) => {
      const [store, restored] = [new Storage(), []];
      const open = (user) => new Edge(t, phoenix, {}, (socket, channel) => {
        identify(socket, () => user);
        persist(channel, store, { onRestore: ({ key }) => restored.push(`${key} for ${user}`) });
      });
      const old = await open("ada").join();
      old.channel.leave();
      open("bob").send("b");
      for (let screens = 0; screens < 2; screens++) {
        await settle();
        persist(old.socket.channel("room:1"), store, { onRestore: ({ key }) => restored.push(`${key} for ada`) });
      }
      await settle();
      open("bob");
      await settle();
      assert.deepEqual(restored, ["b for bob"]);
    });

    test("a store that responds later gives its cursor to the first join, and its messages go first", async (t) => {
      const [store, restored] = [new Storage(), []];
      const open = () => new Edge(t, phoenix, {}, (_, channel) => {
        persist(channel, store, { cursor: true, onRestore: (message) => restored.push(message) });
        resume(channel);
      });
      const first = await open().join({ _skein: { cursor: "s:1:7", recovered: true, connection: "e/1/1" } });
      first.send("a", {}, { n: 1 });
      await settle();

      const second = open();
      second.open();
      second.channel.join();
      second.send("b");
      await settle();
      assert.deepEqual(second.params._skein, { since: "s:1:7", connections: ["e/1/1"] });
      await second.reply({ ref: second.joinRef });
      for (const push of second.expect("key=a", "next;key=b")) await second.reply(push, "ok", { id: 7 });
      const { event, key, payload, reply } = restored[0];
      assert.deepEqual([event, key, payload, await reply], ["a", "a", { n: 1 }, { id: 7 }]);
      assert.deepEqual(store.pushKeys(), []);
    });

    test("tabs keep each other's messages, also binary ones", async (t) => {
      const [store, restored] = [new Storage(), []];
      const open = () => new Edge(t, phoenix, {}, (_, channel) => persist(channel, store, { onRestore: ({ payload }) => restored.push([...new Uint8Array(payload)]) }));
      const tabs = [open(), open()];
      const payloads = Array.from({ length: 5 }, (_, length) => Array.from({ length }, (_, i) => 255 - 67 * i));
      for (const [i, bytes] of payloads.entries()) {
        await settle();
        send(tabs[i % 2].channel, "e", Uint8Array.from(bytes));
      }
      await settle();
      open();
      await settle();
      assert.deepEqual(restored.sort((a, b) => a.length - b.length), payloads);
    });

    test("a channel that replaces a left one does not send the messages that the leave has failed", async (t) => {
      const [store, restored] = [new Storage(), []];
      const edge = new Edge(t, phoenix, {}, (_, channel) => persist(channel, store));
      edge.channel.join();
      edge.send("a");
      await settle();
      edge.channel.leave();
      persist(edge.socket.channel("room:1"), store, { onRestore: ({ key }) => restored.push(key) });
      await edge.settled("a channel closed");
      assert.deepEqual(restored, []);
    });

    test("a slow write of a left channel does not remove the messages of the next one", async (t) => {
      const [store, removals] = [new Storage(), []];
      const edge = new Edge(t, phoenix, {}, (_, channel) => persist(channel, store));
      await edge.join();
      edge.send("a");
      await settle();
      store.removeItem = (key) => new Promise((resolve) => removals.push(() => resolve(store.delete(key))));
      await edge.reply(edge.expect("key=a")[0]);
      edge.channel.leave();
      const next = edge.socket.channel("room:1");
      persist(next, store);
      send(next, "b", {}, { key: "b" });
      await settle();
      for (const finish of removals) finish();
      await settle();
      assert.deepEqual(store.pushKeys(), ["b"]);
    });

    test("a channel that is left before its join fails later messages", async (t) => {
      const edge = new Edge(t, phoenix);
      edge.send("a");
      edge.channel.leave();
      edge.send("b");
      await edge.settled("a channel closed", "b channel closed");
    });

    test("a connect directly after a disconnect continues the messages", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("a");
      const { conn } = edge;
      conn.close = () => (conn.readyState = 2);
      edge.socket.disconnect();
      edge.socket.connect();
      conn.readyState = 3;
      await edge.pass(3000);
      assert.notEqual(edge.conn, conn);
      await edge.join();
      edge.expect("key=a", "key=a");
    });

    test("a connection whose token has expired in the handshake is replaced", async (t) => {
      const token = () => sign({ sub: "ada", exp: Date.now() / 1000 + 5 });
      const edge = new Edge(t, phoenix, {}, (socket) => authenticate(socket, token));
      await settle();
      await edge.pass(6000);
      const { conn } = edge;
      edge.open();
      await edge.pass(1);
      edge.close(1000); // an edge confirms each close with this code
      await edge.pass(100);
      assert.notEqual(edge.conn, conn);
    });

    test("the parameters of connect name the user too", async (t) => {
      t.mock.method(console, "log", () => {}); // phoenix.js calls them deprecated
      const edge = await new Edge(t, phoenix, { params: { token: sign({ sub: "ada" }) } }).join();
      edge.send("a");
      edge.expect("key=a");
      edge.socket.disconnect();
      edge.close(1000);
      await edge.pass(3000);
      edge.socket.connect({ token: sign({ sub: "bob" }) });
      await edge.join();
      edge.expect();
      await edge.settled("a user changed");
    });

    test("an onError that throws stops neither tokens nor the store", async (t) => {
      const logged = t.mock.method(console, "error", () => {});
      const onError = (error) => assert.fail(error);
      const store = new Storage([["skein:unsent:room:1", "{damaged"]]);
      const tokens = [sign({ sub: "ada" }), ""];
      const edge = new Edge(t, phoenix, {}, (socket, channel) => {
        authenticate(socket, () => tokens.pop(), { onError });
        persist(channel, store, { onError });
      });
      edge.send("a");
      await settle();
      await edge.join();
      edge.expect("key=a");
      assert.deepEqual(store.pushKeys(), ["a"]);
      assert.ok(logged.mock.callCount() >= 2);
    });

    test("a channel joins although its store does not respond, and the stored messages stay", async (t) => {
      const old = { user: null, key: "old", event: "old", payload: {} };
      const [store, errors] = [new Storage([["skein:unsent:room:1", JSON.stringify([old])]]), []];
      let respond;
      const responding = new Promise((resolve) => (respond = resolve));
      store.getItem = (key) => responding.then(() => store.get(key));
      const edge = new Edge(t, phoenix, {}, (_, channel) => persist(channel, store, { onError: ({ message }) => errors.push(message) }));
      edge.open();
      edge.channel.join();
      edge.send("a");
      await settle();
      await edge.pass(10_000);
      await edge.reply({ ref: edge.joinRef });
      edge.expect("key=a");
      assert.deepEqual(errors, ["persist: the store took more than 10000 ms"]);
      respond();
      await settle();
      assert.deepEqual(store.pushKeys(), ["old", "a"]);
    });

    test("a read that fails does not let a write replace the stored messages", async (t) => {
      const old = { user: null, key: "old", event: "old", payload: {} };
      const store = new Storage([["skein:unsent:room:1", JSON.stringify([old])]]);
      const { getItem } = store;
      store.getItem = () => assert.fail("locked");
      const edge = new Edge(t, phoenix, {}, (_, channel) => persist(channel, store, { onError() {} }));
      edge.send("a");
      await edge.join();
      assert.deepEqual(store.pushKeys(), ["old", "a"]);
      store.getItem = getItem;
      edge.send("b");
      await settle();
      assert.deepEqual(store.pushKeys(), ["old", "a", "b"]);
    });

    test("after a disconnect, the last user of the store does not stand in", async (t) => {
      const [store, reasons] = [new Storage(), []];
      let token = sign({ sub: "ada" });
      const start = () => new Edge(t, phoenix, {}, (socket, channel) => {
        authenticate(socket, () => token, { onError() {} });
        persist(channel, store, { onRestore: ({ key, reply }) => reply.catch(({ reason }) => reasons.push(`${key} ${reason}`)) });
      });
      const first = await start().join();
      first.socket.disconnect();
      first.close(1000);
      await first.pass(3000);
      token = "";
      first.socket.connect();
      first.send("a");
      await settle();
      start().send("b");
      await settle();
      token = sign({ sub: "ada" });
      start();
      await settle();
      assert.deepEqual(reasons, ["a user changed", "b user changed"]);
    });

    test("a channel continues if its store fails", async (t) => {
      const errors = new Set();
      const fail = () => assert.fail("quota");
      const edge = new Edge(t, phoenix, {}, (_, channel) => persist(channel, { getItem: fail, setItem: fail, removeItem: fail }, { onError: ({ message }) => errors.add(message) }));
      edge.send("a");
      await edge.join();
      await edge.reply(edge.expect("key=a")[0]);
      await edge.settled("a ok");
      assert.deepEqual([...errors], ["quota"]);
    });
  });
}
