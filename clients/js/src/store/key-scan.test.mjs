// How clients/js uses a store that is slow to list its keys, and what tabs tell each other about stored messages.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { App, Storage } from "../testing/scripted-app.mjs";
import { settle } from "../testing/scripted-edge.mjs";

const numbers = (pushes) => pushes.map(({ n }) => n);

/** SlowStorage lists its keys when the test says so. With serial, its reads wait for that, as in AsyncStorage. */
class SlowStorage {
  listings = 0;
  #listing = null;

  constructor(items, { serial = false } = {}) {
    const { setItem, removeItem } = items;
    Object.assign(this, { items, setItem, removeItem });
    this.getItem = async (key) => (serial && (await this.#listing), items.get(key));
  }

  keys() {
    const keys = [...this.items.keys()];
    this.listings++;
    return (this.#listing = new Promise((resolve) => (this.list = () => (resolve(keys), settle()))));
  }
}

/** leave stores messages in a tab, and closes it. Without indexed, it leaves them as 0.7.0 did. */
async function leave(t, items, values, { indexed = true, ...options } = {}) {
  const { client } = new App(t, { store: items, ...options });
  const room = client.join("room:1");
  await Promise.all(values.map((n) => room.enqueue("m", { n }).stored));
  await client.close();
  if (!indexed) for (const key of items.keys()) if (key.endsWith(":runs")) items.delete(key);
  return items;
}

/** sent replies to all frames of the open connection, and returns the numbers of its pushes. */
async function sent(app) {
  const pushes = [];
  for (await settle(); app.frames.length > 0; ) pushes.push(await app.reply());
  return numbers(pushes).filter((n) => n !== undefined);
}

for (const [name, login] of Object.entries({ "with expectedUser": { expectedUser: "ada" }, "without": {} })) {
  describe(`a slow listing ${name}`, () => {
    const messagesIn = (items) => [...items.keys()].filter((key) => key !== "skein:user");

    test("delays no join, and old and new messages only briefly", async (t) => {
      const store = new SlowStorage(await leave(t, new Storage(), [0, 1], login));
      const app = new App(t, { store, ...login });
      const room = app.client.join("room:1");
      room.enqueue("m", { n: 2 });
      assert.deepEqual([await app.drain(), room.state], [[], "joined"]);
      await app.pass(500);
      assert.deepEqual(await sent(app), [0, 1, 2]);
      await store.list();
      assert.deepEqual([await sent(app), messagesIn(store.items), app.errors], [[], [], []]);
    });

    for (const [delay, order] of [[100, [0, 1, 2]], [3000, [2, 0, 1]], [60_000, [2, 0, 1]]]) {
      test(`of ${delay} ms sends the messages that the index lacks`, async (t) => {
        const store = new SlowStorage(await leave(t, new Storage(), [0, 1], { indexed: false, ...login }));
        const [app, restored] = [new App(t, { store, ...login }), []];
        app.client.join("room:1", { onRestore: ({ payload }) => restored.push(payload) }).enqueue("m", { n: 2 });
        await app.drain();
        await app.pass(delay);
        await store.list(); // the new message may be in transit
        assert.deepEqual([await sent(app), numbers(restored), messagesIn(store.items)], [order, [0, 1], []]);
      });
    }

    test("serves all later channels, and is repeated only on another connection, minutes later", async (t) => {
      const store = new SlowStorage(await leave(t, new Storage(), [0], { indexed: false, ...login }));
      const app = new App(t, { store, ...login });
      app.client.join("room:0");
      await app.drain();
      await app.pass(3000);
      await store.list();
      for (const n of [1, 2]) app.client.join(`room:${n}`).enqueue("m", { n });
      assert.deepEqual([(await sent(app)).filter((n) => n < 2), store.listings], [[0, 1], 1]);
      for (const [pause, listings] of [[1000, 1], [300_000, 2]]) {
        app.conns.at(-1).onclose({});
        await app.pass(pause);
        app.client.join(`room:${pause}`);
        await app.drain();
        app.client.join(`room:${pause + 1}`);
        await settle();
        await app.pass(1000);
        await app.pass(1000);
        assert.equal(store.listings, listings);
      }
    });

    /** openDatabase returns an app that has joined, and whose first reads took time, as in IndexedDB. */
    async function openDatabase(t, values, options) {
      const store = new SlowStorage(await leave(t, new Storage(), values, { ...options, ...login }), { serial: true });
      const app = new App(t, { store, ...login });
      const room = app.client.join("room:1");
      await app.pass(5);
      await app.drain();
      return { app, store, room };
    }

    test("lets a series of joins with stored cursors go first", async (t) => {
      const { app, store } = await openDatabase(t, [0, 1], { indexed: false });
      for (const n of [2, 3, 4, 5, 6, 7]) {
        await app.pass(600);
        const room = app.client.join(`room:${n}`, { storeCursor: true });
        assert.deepEqual([await sent(app), room.state, store.listings], [[], "joined", 0]);
      }
      for (const pause of [1000, 1000]) await app.pass(pause);
      await store.list();
      assert.deepEqual([await sent(app), messagesIn(store.items), store.listings], [[0, 1], [], 1]);
    });

    test("begins although joins keep arriving", async (t) => {
      const { app, store } = await openDatabase(t, []);
      for (let n = 2; n < 14; n++) {
        app.client.join(`room:${n}`, { storeCursor: true });
        await settle();
        await app.pass(500);
      }
      assert.equal(store.listings, 1);
    });

    test("begins at once for a new message, which follows what it finds", async (t) => {
      const { app, store, room } = await openDatabase(t, [0, 1], { indexed: false });
      room.enqueue("m", { n: 2 });
      await settle();
      await store.list();
      assert.deepEqual(await sent(app), [0, 1, 2]);
    });

    test("that has not begun delays no leave, and ends with the client", async (t) => {
      const { app, store, room } = await openDatabase(t, []);
      room.leave();
      await settle();
      assert.deepEqual(app.frames.map(([, , , event]) => event), ["phx_leave"]);
      await app.client.close();
      for (const pause of [1000, 1000]) await app.pass(pause);
      assert.equal(store.listings, 0);
    });

    test("that blocks reads delays neither a rejoin nor a join without a stored cursor", async (t) => {
      const app = new App(t, { store: new SlowStorage(new Storage(), { serial: true }), ...login });
      const first = app.client.join("room:1", { storeCursor: true });
      await settle();
      const second = app.client.join("room:2");
      await app.drain();
      assert.deepEqual([first.state, second.state], ["joined", "joined"]);
    });

    test("does not bring back discarded messages", async (t) => {
      const store = new SlowStorage(await leave(t, new Storage(), [0, 1], { indexed: false, ...login }));
      const app = new App(t, { store, ...login });
      const room = app.client.join("room:1");
      await app.drain();
      room.leave({ discard: true });
      await app.pass(3000);
      app.client.join("room:1").enqueue("m", { n: 2 });
      await settle();
      await store.list();
      assert.deepEqual([await sent(app), messagesIn(store.items)], [[2], []]);
    });

    test("that ends after close leaves the messages", async (t) => {
      const store = new SlowStorage(await leave(t, new Storage(), [0], { indexed: false, ...login }));
      const app = new App(t, { store, ...login });
      app.client.join("room:1");
      await app.drain();
      await app.client.close();
      await store.list();
      assert.deepEqual([await sent(app), messagesIn(store.items).length], [[], 1]);
    });
  });
}

test("a listing that hangs is reported, and the next connection sends a topic without a screen", async (t) => {
  const login = { expectedUser: "ada" };
  const store = new SlowStorage(await leave(t, new Storage(), [0, 1], { indexed: false, ...login }));
  const app = new App(t, { store, ...login });
  await app.drain();
  await app.pass(10_000);
  app.conns.at(-1).onclose({});
  await app.pass(1000);
  await app.drain();
  await app.pass(3000);
  await store.list();
  assert.deepEqual([await sent(app), app.errors], [[0, 1], ["listing the store's keys took more than 10000 ms"]]);
});

describe("two tabs with the same message", () => {
  /** twoTabs returns the tab that has written the message, and one that shows it. */
  async function twoTabs(t) {
    const store = new Storage();
    const [writer, reader] = [0, 1].map(() => ({ app: new App(t, { expectedUser: "ada", store }) }));
    writer.room = writer.app.client.join("room:1");
    const { stored, response, cancel } = writer.room.enqueue("m", { n: 0 });
    Object.assign(writer, { reply: response, cancel });
    await stored;
    reader.room = reader.app.client.join("room:1", { onRestore: (message) => Object.assign(reader, message) });
    await settle();
    return { writer, reader };
  }

  /** outcomeOf keeps Node running until the news has arrived. */
  async function outcomeOf(reply) {
    let outcome;
    reply.then((response) => (outcome = response), ({ name }) => (outcome = name));
    while (!outcome) await settle();
    return outcome;
  }

  const ways = { cancels: (tab) => tab.cancel(), discards: (tab) => tab.room.leave({ discard: true }) };
  for (const [way, withdraw] of Object.entries(ways)) {
    for (const [one, other] of [["writer", "reader"], ["reader", "writer"]]) {
      test(`the ${other} does not send what the ${one} ${way}`, { timeout: 60_000 }, async (t) => {
        const tabs = await twoTabs(t);
        withdraw(tabs[one]);
        const { app, reply } = tabs[other];
        assert.deepEqual([await outcomeOf(reply), await app.drain(), app.errors], ["AbortError", [], []]);
      });
    }
  }

  test("the writer gets the response of the reader, and sends no duplicate", { timeout: 60_000 }, async (t) => {
    const { writer, reader } = await twoTabs(t);
    await reader.app.accept();
    await reader.app.reply({ id: 7 });
    assert.deepEqual([await outcomeOf(writer.reply), await writer.app.drain()], [{ id: 7 }, []]);
  });
});

test("a store that parses its values keeps the messages, and the error says why", async (t) => {
  const items = await leave(t, new Storage(), [0, 1], { expectedUser: "ada" });
  const before = [...items];
  const getItem = async (key) => JSON.parse(items.get(key) ?? "null");
  const app = new App(t, { store: { ...items, getItem, keys: () => [...items.keys()] }, expectedUser: "ada" });
  app.client.join("room:1");
  await app.drain();
  await app.pass(60_000);
  assert.match(app.errors.join(), /getItem must return the string unchanged/);
  await app.client.close();
  assert.deepEqual(before.filter(([key, text]) => text.includes('"m"') && items.get(key) !== text), []);
  const repaired = new App(t, { store: items, expectedUser: "ada" });
  repaired.client.join("room:1");
  assert.deepEqual(numbers(await repaired.drain()), [0, 1]);
});
