// When clients/js stores a cursor, and what becomes of a message whose listener ends its screen.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { App, Storage } from "../testing/scripted-app.mjs";
import { settle } from "../testing/scripted-edge.mjs";

/** @import { TestContext } from "node:test" */

const key = "skein:@ada:cursor:room:1";

/** @type {(store: Storage) => string | undefined} */
const cursorIn = (store) => JSON.parse(store.get(key) ?? "{}").cursor;

/**
 * visit opens room:1 in a new client. The edge continues at the cursor of the join, or else at s:1:0.
 * @param {TestContext} t
 * @param {Storage} store
 * @param {object} [options] of join
 */
async function visit(t, store, options = { storeCursor: true }) {
  const app = new App(t, { store, expectedUser: "ada" });
  const onLoad = t.mock.fn();
  const room = app.client.join("room:1", { onLoad, ...options });
  const stop = room.on("m", () => {});
  await settle();

  app.conns.at(-1).onopen();
  app.write(null, null, "phoenix", "skein:user", { user: "ada" });
  const since = await acceptJoin(app);
  return { app, room, since, stop, loads: () => onLoad.mock.callCount() };
}

/**
 * acceptJoin replies to the latest join, and returns its cursor.
 * @type {(app: App) => Promise<string | null>}
 */
async function acceptJoin(app) {
  await settle();
  const join = app.frames.findLast(([, , , event]) => event === "phx_join");
  const { since } = join[4]._skein;
  app.frames.splice(0, Infinity, join);
  await app.reply({ _skein: { cursor: since ?? "s:1:0", recovered: true, connection: "c" } });
  return since;
}

test("by default, each start loads, and a stored cursor is neither used nor changed", async (t) => {
  const store = new Storage();
  await (await visit(t, store, {})).app.publish(1);
  assert.equal(store.has(key), false);

  await (await visit(t, store)).app.publish(1);
  const page = await visit(t, store, {});
  await page.app.publish(1, 2);
  assert.deepEqual([page.since, page.loads(), cursorIn(store)], [null, 1, "s:1:1"]);

  const keeper = await visit(t, store);
  assert.deepEqual([keeper.since, keeper.loads()], ["s:1:1", 0]);
});

test("a screen with storeCursor continues at its cursor although another one has joined first", async (t) => {
  const store = new Storage();
  await (await visit(t, store)).app.publish(1);

  const app = new App(t, { store, expectedUser: "ada" });
  app.client.join("room:1");
  app.client.join("room:1", { storeCursor: true }).on("m", () => {});
  await settle();
  app.conns.at(-1).onopen();
  app.write(null, null, "phoenix", "skein:user", { user: "ada" });
  assert.equal(await acceptJoin(app), "s:1:1");
});

test("a screen that cannot continue at its stored cursor learns of the gap", async (t) => {
  const store = new Storage();
  await (await visit(t, store)).app.publish(1);
  const { app } = await visit(t, store, {});
  await app.publish(1, 2);

  const onGap = t.mock.fn();
  app.client.join("room:1", { storeCursor: true, onGap }).on("m", () => {});
  await settle();
  assert.equal(onGap.mock.callCount(), 1);
});

test("a listener that removes itself has handled its message, but no later one", async (t) => {
  const store = new Storage();
  const { app, room, stop } = await visit(t, store);
  const stopOwn = room.on("m", () => [stop, stopOwn].forEach((end) => end()));

  await app.publish(1, 2);
  assert.equal(cursorIn(store), "s:1:1");
});

test("close in a listener waits for the write of its cursor", async (t) => {
  const store = new Storage();
  const { app, room } = await visit(t, store);
  const stored = Promise.withResolvers();
  room.on("m", () => void app.client.close().then(() => stored.resolve(cursorIn(store))));

  await app.publish(1);
  assert.equal(await stored.promise, "s:1:1");
});

/** Each of these ends a screen, and returns the next one with the cursor of its join. */
const endings = {
  "leaves, and joins at once": {
    end: ({ room }) => room.leave(),
    async reopen(t, { app }) {
      const onLoad = t.mock.fn();
      app.client.join("room:1", { storeCursor: true, onLoad }).on("m", () => {});
      return { app, since: await acceptJoin(app), loads: () => onLoad.mock.callCount() };
    },
  },
  "leaves, and joins later": {
    end: ({ room }) => room.leave(),
    reopen: (t, page) => settle().then(() => endings["leaves, and joins at once"].reopen(t, page)),
  },
  "closes the client, and creates another one": {
    end: ({ app }) => app.client.close(),
    reopen: (t, _, store) => visit(t, store),
  },
};

for (const [name, { end, reopen }] of Object.entries(endings)) {
  describe(`a listener that ${name}`, () => {
    /**
     * interrupt lets the listener of message 2 end its screen and open the next one, and then wait for a result.
     * @param {TestContext} t
     */
    async function interrupt(t) {
      const store = new Storage();
      const page = await visit(t, store);
      const [opened, result] = [Promise.withResolvers(), Promise.withResolvers()];
      page.room.on("m", async ({ n }) => {
        if (n !== 2) return;
        const ending = end(page);
        opened.resolve(await (ending ? ending.then(() => reopen(t, page, store)) : reopen(t, page, store)));
        await result.promise;
      });

      await page.app.publish(1, 2, 3);
      return { store, page, next: await opened.promise, result };
    }

    test("has handled its message when it returns", async (t) => {
      const store = new Storage();
      const page = await visit(t, store);
      page.room.on("m", ({ n }) => void (n === 2 && end(page)));

      await page.app.publish(1, 2, 3);
      assert.equal(cursorIn(store), "s:1:2");
      assert.equal((await reopen(t, page, store)).since, "s:1:2");
    });

    test("gets its message again if it throws", async (t) => {
      const store = new Storage();
      const page = await visit(t, store);
      page.room.on("m", ({ n }) => n === 2 && (end(page), assert.fail("bug")));

      await page.app.publish(1, 2);
      assert.deepEqual([cursorIn(store), page.app.errors], ["s:1:1", ["bug"]]);
      assert.equal((await reopen(t, page, store)).since, "s:1:1");
    });

    test("lets the next screen continue, but holds the stored cursor until it returns", async (t) => {
      const { store, next, result } = await interrupt(t);
      await next.app.publish(3);
      assert.deepEqual([next.since, cursorIn(store)], ["s:1:2", "s:1:1"]);

      result.resolve();
      await settle();
      assert.deepEqual([cursorIn(store), next.loads()], ["s:1:3", 0]);
    });

    test("lets the next screen load if it fails later", async (t) => {
      const { store, page, next, result } = await interrupt(t);
      result.reject(new Error("bug"));
      await settle();
      await next.app.publish(3);
      assert.deepEqual([cursorIn(store), page.app.errors], ["s:1:1", ["bug"]]);

      await next.app.pass(1000);
      assert.deepEqual([cursorIn(store), next.loads()], ["s:1:3", 1]);
    });
  });
}
