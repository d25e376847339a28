// How clients/js keeps messages in a store that tabs share. shared-store.mjs tries that in browsers, and
// tests/clients/old-tab.mjs beside the last release. released.test.mjs opens the stores of earlier ones.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { App, Storage } from "../testing/scripted-app.mjs";
import { settle } from "../testing/scripted-edge.mjs";

const range = (length) => Array.from({ length }, (_, n) => n);
const numbers = (pushes) => pushes.map(({ n }) => n);

const methodsOf = (items, prefix = "") => ({
  getItem: (key) => items.getItem(prefix + key),
  setItem: (key, value) => items.setItem(prefix + key, value),
  removeItem: (key) => items.removeItem(prefix + key),
});

/** Each kind returns the store of one tab. */
const kinds = {
  "keys": (items) => ({ ...methodsOf(items), keys: async () => [...items.keys()].reverse() }),
  "getAllKeys": (items) => ({ ...methodsOf(items), getAllKeys: async () => [...items.keys()] }),
  "key and length": (items) => ({
    ...methodsOf(items),
    key: (i) => [...items.keys()][i],
    get length() {
      return items.size;
    },
  }),
  "three methods": methodsOf,
  "a wrapper that lists other keys": (items) => ({ ...methodsOf(items, "app/"), keys: () => items.keys() }),
};

for (const [name, kind] of Object.entries(kinds)) {
  describe(name, () => {
    const open = (t, items, options) => new App(t, { expectedUser: "ada", store: kind(items), ...options });

    /** leave stores messages in a tab, and closes it. */
    async function leave(t, items, values, { topic = "room:1", params, ...options } = {}) {
      const { client } = open(t, items, options);
      const room = client.join(topic, { params });
      await Promise.all(values.map((n) => room.enqueue("m", { n }).stored));
      await client.close();
    }

    /** shownBy returns the numbers that a new tab restores. It sends nothing, so the writer hears nothing of it. */
    async function shownBy(t, store) {
      const shown = [];
      const { client } = new App(t, { expectedUser: "ada", store });
      client.join("room:1", { onRestore: ({ payload }) => shown.push(payload) });
      await settle();
      return numbers(shown);
    }

    test("enqueue writes before it returns, and the reply leaves nothing", async (t) => {
      const items = new Storage();
      const app = open(t, items);
      app.client.join("room:1").enqueue("m", { n: "at once" });
      assert.match([...items.values()].join(), /at once/);
      assert.deepEqual([numbers(await app.drain()), [...items], app.errors], [["at once"], [], []]);
    });

    test("the messages of tabs that take turns keep their order", async (t) => {
      const items = new Storage();
      const rooms = range(3).map(() => open(t, items).client.join("room:1"));
      for (const n of range(30)) {
        t.mock.timers.tick(1);
        await rooms[n % 3].enqueue("m", { n }).stored;
      }
      assert.deepEqual([numbers(await open(t, items).drain()), [...items]], [range(30), []]);
    });

    test("later pages follow earlier ones although the clock is set back", async (t) => {
      const items = new Storage();
      let time = 1e12;
      open(t, items);
      t.mock.method(Date, "now", () => (time -= 1000));
      for (const first of [0, 10, 20]) await leave(t, items, range(10).map((n) => first + n));
      assert.deepEqual(numbers(await open(t, items).drain()), range(30));
    });

    test("a tab that reads a writer's messages in two parts keeps their order", async (t) => {
      const items = new Storage();
      const room = open(t, items).client.join("room:1");
      await room.enqueue("m", { n: 0 }).stored;
      const other = open(t, items);
      other.client.join("room:1");
      await settle();
      await room.enqueue("m", { n: 1 }).stored;
      assert.deepEqual(numbers(await other.drain()), [0, 1]);
    });

    test("a tab does not send what another one has cancelled or sent", async (t) => {
      const items = new Storage();
      const writer = open(t, items);
      const messages = range(2).map((n) => writer.client.join("room:1").enqueue("m", { n }));
      await settle();
      const other = open(t, items);
      other.client.join("room:1");
      await settle();
      messages[0].cancel();
      assert.deepEqual([numbers(await writer.drain()), await other.drain(), other.errors], [[1], [], []]);
    });

    test("a restored message that the app has seen gets a reply in each tab", async (t) => {
      const [items, replies] = [new Storage(), []];
      await leave(t, items, [0]);
      const tabs = range(2).map(() => open(t, items));
      for (const { client } of tabs) client.join("room:1", { onRestore: ({ reply }) => replies.push(reply) });
      await settle();
      for (const tab of tabs) await tab.drain();
      assert.deepEqual([await Promise.all(replies), [...items]], [[{}, {}], []]);
    });

    test("onRestore can cancel one message", async (t) => {
      const [items, restored] = [new Storage(), []];
      await leave(t, items, range(3));
      const app = open(t, items);
      app.client.join("room:1", { onRestore: (message) => restored.push(message) });
      await settle();
      restored[1].cancel();
      await assert.rejects(restored[1].reply, { name: "AbortError" });
      assert.deepEqual([numbers(await app.drain()), [...items], app.errors], [[0, 2], [], []]);
    });

    test("a wrapper of three methods finds the messages", async (t) => {
      const items = new Storage();
      await leave(t, items, range(10));
      const { getItem, setItem, removeItem } = kind(items);
      const app = open(t, items, { store: { getItem, setItem, removeItem } });
      assert.deepEqual([numbers(await app.drain()), [...items]], [range(10), []]);
    });

    test("the index gets the messages of a tab that stays open, also after another tab has erased it", async (t) => {
      const items = new Storage();
      const app = open(t, items);
      const room = app.client.join("room:1");
      for (const n of range(20)) await room.enqueue("m", { n }).stored;
      for (const round of range(2)) {
        for (const key of items.keys()) if (/:runs?$/.test(key)) items.delete(key);
        await app.pass(750);
        const { getItem, setItem, removeItem } = kind(new Storage(items));
        assert.deepEqual(await shownBy(t, { getItem, setItem, removeItem }), range(20), `round ${round}`);
      }
    });

    test("a page that ends directly after stored loses nothing", async (t) => {
      const items = new Storage();
      const room = open(t, items).client.join("room:1");
      for (const n of range(20)) {
        await room.enqueue("m", { n }).stored;
        assert.deepEqual(await shownBy(t, kind(new Storage(items))), range(n + 1));
      }
    });

    test("a removal does not overtake a slow write", async (t) => {
      const items = new Storage();
      const [{ setItem }, slow] = [items, []];
      items.setItem = (key, value) => new Promise((resolve) => slow.push(() => resolve(setItem(key, value))));
      open(t, items).client.join("room:1").enqueue("m", { n: 0 }).cancel();
      for (await settle(); slow.length > 0; await settle()) slow.shift()();
      assert.deepEqual([...items], []);
    });

    test("a refused message is stored when there is room again, unless it was cancelled", async (t) => {
      const items = Object.assign(new Storage(), { fits: () => false });
      const room = open(t, items).client.join("room:1");
      const refused = range(2).map((n) => room.enqueue("m", { n }));
      for (const { stored } of refused) await assert.rejects(stored, /quota/);
      items.fits = () => true;
      refused[0].cancel();
      await room.enqueue("m", { n: 2 }).stored;
      await settle();
      assert.deepEqual(numbers(await open(t, items).drain()), [1, 2]);
    });

    test("names with separators share no messages", async (t) => {
      const items = new Storage();
      const users = ["", "a", "a:m", "a:m:room", "@a", "a%3Am"];
      const topics = ["room", "room:1", "m:room", "room:0123456789:00", "line\nbreak"];
      for (const expectedUser of users) {
        for (const topic of topics) await leave(t, items, [`${expectedUser} ${topic}`], { expectedUser, topic });
      }
      for (const expectedUser of users) {
        const pushes = await open(t, items, { expectedUser }).drain(expectedUser);
        const expected = topics.map((topic) => `${topic}: ${expectedUser} ${topic}`);
        assert.deepEqual(pushes.map(({ topic, n }) => `${topic}: ${n}`).sort(), expected.sort());
      }
      assert.deepEqual([...items], []);
    });

    test("a topic without a screen joins with the latest parameters", async (t) => {
      const items = new Storage();
      for (const n of range(5)) await leave(t, items, [n], { params: { ticket: n, token: "secret" } });
      const app = open(t, items);
      await app.drain();
      assert.deepEqual(app.joins.map(({ ticket, token }) => [ticket, token]), [[4, undefined]]);
    });

    test("a damaged message is reported and removed, and foreign keys stay", async (t) => {
      const foreign = [["skein:@ada:m:room:1", "x"], ["skein:@ada:m:room:1:notes", "[]"], ["theme", "dark"]];
      const items = new Storage(foreign);
      await leave(t, items, range(5));
      for (const [n, text] of ["{damaged", "7", '["1",5,null]'].entries()) {
        items.set([...items].find(([, value]) => value.includes(`{"n":${n}}`))[0], text);
      }
      const app = open(t, items);
      assert.deepEqual([numbers(await app.drain()), app.errors.length, [...items]], [[3, 4], 3, foreign]);
    });
  });
}

describe("with a store that lists its keys", () => {
  /** counted returns an app that has sent a first message, and the calls of its store from then on. */
  async function counted(t) {
    const [store, calls] = [kinds.keys(new Storage()), {}];
    const app = new App(t, { expectedUser: "ada", store });
    const room = app.client.join("room:1");
    await app.drain();
    room.enqueue("m", { n: "first" });
    await app.reply();
    for (const [name, method] of Object.entries(store)) {
      store[name] = (...args) => ((calls[name] = (calls[name] ?? 0) + 1), method(...args));
    }
    return { app, room, calls };
  }

  test("stored costs one call, and the index a few for all messages", async (t) => {
    const { app, room, calls } = await counted(t);
    for (const n of range(300)) await room.enqueue("m", { n }).stored;
    assert.deepEqual(calls, { setItem: 300 });
    for (const pause of Array(10).fill(1000)) await app.pass(pause);
    assert.deepEqual(calls, { setItem: 301, getItem: 3 });
  });

  test("a message with a prompt reply costs a write and a removal", async (t) => {
    const { app, room, calls } = await counted(t);
    for (const n of range(50)) {
      room.enqueue("m", { n });
      await app.reply();
      await app.pass(1000);
    }
    assert.deepEqual(calls, { setItem: 50, removeItem: 50 });
  });
});

test("a store that gains a way to list its keys still has the messages of its index", async (t) => {
  const items = new Storage();
  const broken = { ...methodsOf(items), keys: () => assert.fail("not implemented") };
  for (const [n, store] of [methodsOf(items), broken, items].entries()) {
    await new App(t, { expectedUser: "ada", store }).client.join("room:1").enqueue("m", { n }).stored;
  }
  const pushes = await new App(t, { expectedUser: "ada", store: items }).drain();
  assert.deepEqual([numbers(pushes), [...items]], [range(3), []]);
});

test("a message that the index lacks does not count as stored", async (t) => {
  const items = Object.assign(new Storage(), { fits: (value) => !value.includes("room:1") });
  const room = new App(t, { expectedUser: "ada", store: methodsOf(items) }).client.join("room:1");
  await assert.rejects(room.enqueue("m", { n: 1 }).stored, /quota/);
});

test("pages that each end directly after enqueue lose nothing with three methods", async (t) => {
  let items = new Storage();
  for (const n of range(20)) {
    const room = new App(t, { expectedUser: "ada", store: methodsOf(items) }).client.join("room:1");
    await settle();
    room.enqueue("m", { n });
    items = new Storage(items);
  }
  assert.deepEqual(numbers(await new App(t, { expectedUser: "ada", store: methodsOf(items) }).drain()), range(20));
});

test("with three methods, the next page finds each written message, wherever a page ends", async (t) => {
  const items = new Storage();
  const room = new App(t, { expectedUser: "ada", store: methodsOf(items) }).client.join("room:1");
  for (const n of range(10)) await room.enqueue("m", { n }).stored; // more than one step of the index
  for (const copy of items.copies) {
    const left = new Storage(copy);
    const written = copy.filter(([key]) => key.includes(":m:")).length;
    const pushes = await new App(t, { expectedUser: "ada", store: methodsOf(left) }).drain();
    assert.deepEqual([numbers(pushes), [...left]], [range(written), []]);
  }
});

const troubles = { fails: () => assert.fail("quota"), hangs: () => new Promise(() => {}) };
for (const [trouble, write] of Object.entries(troubles)) {
  test(`a message gets into the index although the write of the latest run ${trouble}`, async (t) => {
    const items = new Storage();
    const setItem = (key, value) => (key.endsWith(":run") ? write() : items.setItem(key, value));
    const app = new App(t, { expectedUser: "ada", store: { ...methodsOf(items), setItem } });
    app.client.join("room:1").enqueue("m", { n: 0 });
    await settle();
    const pushes = await new App(t, { expectedUser: "ada", store: methodsOf(new Storage(items)) }).drain();
    assert.deepEqual([numbers(pushes), app.errors], [[0], trouble === "fails" ? ["quota"] : []]);
  });

  test(`a message that does not fit is reported once if the write of the latest run ${trouble} too`, async (t) => {
    const setItem = (key) => (key.endsWith(":run") ? write() : assert.fail("quota"));
    const app = new App(t, { expectedUser: "ada", store: { ...methodsOf(new Storage()), setItem } });
    await assert.rejects(app.client.join("room:1").enqueue("m", { n: 0 }).stored, /quota/);
    await settle();
    assert.deepEqual(app.errors, ["quota"]);
  });
}

test("a cancelled message that did not fit leaves no entry of the index", async (t) => {
  const items = Object.assign(new Storage(), { fits: (value) => !value.includes("too large") });
  const { client } = new App(t, { expectedUser: "ada", store: methodsOf(items) });
  const { stored, cancel } = client.join("room:1").enqueue("m", { n: "too large" });
  await assert.rejects(stored, /quota/);
  cancel();
  await client.close();
  assert.deepEqual([...items], []);
});

test("the full queues of two tabs arrive whole, also from a store that takes minutes", async (t) => {
  const items = Object.assign(new Storage(), { copies: { push() {} }, setItem: (key, value) => items.set(key, value) });
  const rooms = range(2).map(() => new App(t, { store: methodsOf(items) }).client.join("room:1"));
  await settle();
  for (const [tab, room] of rooms.entries()) {
    t.mock.timers.tick(10);
    await Promise.all(range(5000).map((n) => room.enqueue("m", { n: 5000 * tab + n }).stored));
  }
  const [reads, restored] = [[], []];
  const getItem = (key) => new Promise((resolve) => reads.push(() => resolve(items.get(key))));
  const app = new App(t, { store: { ...methodsOf(items), getItem } });
  app.client.join("room:1", { onRestore: ({ payload }) => restored.push(payload) });
  for (await settle(); reads.length > 0; await app.pass(2000)) for (const respond of reads.splice(0, 100)) respond();
  assert.deepEqual([numbers(restored), app.errors], [range(10_000), []]);
});

describe("the stored message of a guest", () => {
  const plain = { user: null };
  const opaque = { user: null, getToken: () => "opaque" };
  const expects = (expectedUser) => ({ user: null, expectedUser });
  for (const [name, first, next, user, arrives] of [
    ["does not go out as the next user's", plain, plain, "ada", false],
    ["does not go out as the next user's, with tokens", opaque, opaque, "ada", false],
    ["does not go out as that of an expected user", plain, expects("ada"), "ada", false],
    ["who has expected that does not go out as the next user's", expects(""), plain, "ada", false],
    ["goes out on the next guest's page", plain, plain, "", true],
    ["goes out on the next guest's page, with tokens", opaque, opaque, "", true],
    ["goes out on a page that expects a guest", plain, expects(""), "", true],
    ["who has expected that goes out on such a page", expects(""), expects(""), "", true],
  ]) {
    test(name, async (t) => {
      const store = new Storage();
      const guest = new App(t, { ...first, store });
      const room = guest.client.join("room:1");
      await settle();
      await guest.drain("");
      assert.equal(new URL(guest.conns[0].url).searchParams.get("_skein_user"), first.expectedUser ?? null);
      await room.enqueue("m", { n: 0 }).stored;
      await guest.client.close();

      const [app, shown] = [new App(t, { ...next, store }), []];
      app.client.join("room:1", { onRestore: ({ payload }) => shown.push(payload) });
      await settle();
      assert.deepEqual([numbers(await app.drain(user)), numbers(shown)], arrives ? [[0], [0]] : [[], []]);
    });
  }
});

describe("a store with multiGet", () => {
  const bulkOf = (items) => ({
    ...kinds.getAllKeys(items),
    multiGet: async (keys) => keys.map((key) => [key, items.get(key) ?? null]),
  });
  const reversed = (text) => text && [...text].reverse().join("");

  for (const [name, kind, most, errors] of [
    ["is read with a few calls", bulkOf, 20, []],
    ["is read with getItem if that method fails", (items) => ({
      ...bulkOf(items),
      multiGet: () => Promise.reject(new Error("too many keys")),
    }), 120, ["too many keys"]],
    ["is read with getItem if a wrapper that encrypts has only inherited it", (items) => ({
      ...bulkOf(items),
      getItem: async (key) => reversed(items.get(key)),
      setItem: (key, value) => items.setItem(key, reversed(value)),
    }), 120, []],
    ["is read with getItem if a wrapper that changes keys has only inherited it", (items) => ({
      ...bulkOf(items),
      ...methodsOf(items, "app/"),
    }), 130, []],
    ["is read with getItem where a wrapper has compressed a value", (items) => ({
      ...bulkOf(items),
      getItem: async (key) => (items.get(key)?.startsWith("]") ? reversed(items.get(key)) : items.get(key)),
      setItem: (key, value) => items.setItem(key, value.includes('"n":7}') ? reversed(value) : value),
    }), 25, []],
    ["is read with getItem where a wrapper has moved a value", (items) => ({
      ...bulkOf(items),
      getItem: async (key) => items.get(`large/${key}`) ?? items.get(key),
      setItem: (key, value) => items.setItem(value.includes('"n":7}') ? `large/${key}` : key, value),
    }), 25, []],
  ]) {
    test(name, async (t) => {
      const store = kind(new Storage());
      const room = new App(t, { store }).client.join("room:1");
      await Promise.all(range(100).map((n) => room.enqueue("m", { n }).stored));

      const [{ mock }, restored] = [t.mock.method(store, "getItem"), []];
      const app = new App(t, { store });
      app.client.join("room:1", { onRestore: ({ payload }) => restored.push(payload) });
      await settle();
      assert.deepEqual([numbers(restored), app.errors], [range(100), errors]);
      assert.ok(mock.callCount() <= most, `${mock.callCount()} calls of getItem, want at most ${most}`);
    });
  }

  test("keeps a message for which getItem has other content", async (t) => {
    const items = new Storage();
    const store = {
      ...bulkOf(items),
      getItem: async (key) => items.get(key)?.replace("packed", "large"),
      setItem: (key, value) => items.setItem(key, value.replace("large", "packed")),
    };
    const { client } = new App(t, { expectedUser: "ada", store });
    const room = client.join("room:1");
    for (const n of ["large", "small"]) room.enqueue("m", { n });
    await client.close();
    const app = new App(t, { expectedUser: "ada", store });
    await app.drain();
    assert.match(app.errors[0], /multiGet and getItem disagree/);
    const left = await new App(t, { expectedUser: "ada", store: methodsOf(store) }).drain();
    assert.deepEqual(numbers(left), ["large"]);
  });
});

test("with three methods, a long queue is filled without reading its messages", async (t) => {
  const items = Object.assign(new Storage(), { setItem: (key, value) => items.set(key, value) });
  const store = methodsOf(items);
  const { mock } = t.mock.method(store, "getItem");
  const { client } = new App(t, { expectedUser: "ada", store });
  const room = client.join("room:1");
  await Promise.all(range(5000).map((n) => room.enqueue("m", { n }).stored));
  await client.close();
  assert.ok(mock.callCount() <= 500, `${mock.callCount()} calls of getItem, want at most 500`);
});

test("a page that ends directly after it has sent to several topics loses nothing with three methods", async (t) => {
  const items = new Storage();
  const { client } = new App(t, { expectedUser: "ada", store: methodsOf(items) });
  const rooms = range(3).map((n) => client.join(`room:${n}`));
  await settle();
  for (const [n, room] of rooms.entries()) room.enqueue("m", { n });
  const left = new Storage(items);
  const pushes = await new App(t, { expectedUser: "ada", store: methodsOf(left) }).drain();
  assert.deepEqual([numbers(pushes).sort(), [...left]], [range(3), []]);
});

test("a page that ends directly after cancel leaves no message, even if its write has not ended", async (t) => {
  const items = new Storage();
  new App(t, { expectedUser: "ada", store: items }).client.join("room:1").enqueue("m", { n: 0 }).cancel();
  assert.deepEqual(await new App(t, { expectedUser: "ada", store: new Storage(items) }).drain(), []);
});

test("a burst of writes that hang is reported once", async (t) => {
  const store = Object.assign(new Storage(), { setItem: () => new Promise(() => {}) });
  const app = new App(t, { expectedUser: "ada", store });
  const room = app.client.join("room:1");
  for (const n of range(100)) room.enqueue("m", { n });
  await settle();
  await app.pass(10_000);
  assert.deepEqual(app.errors, ["a write to the store took more than 10000 ms"]);
});
