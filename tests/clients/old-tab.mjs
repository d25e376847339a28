// A tab with a released JavaScript client shares a store with today's: node old-tab.mjs RELEASED/clients/js/index.js

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { pathToFileURL } from "node:url";
import { versions } from "../phoenixjs/lib/client.mjs";
import { App, Storage } from "../../clients/js/src/testing/scripted-app.mjs";
import { Edge, settle } from "../../clients/js/src/testing/scripted-edge.mjs";

const released = await import(pathToFileURL(process.argv[2]));
const range = (length) => Array.from({ length }, (_, n) => n);
const messagesIn = (store) => [...store.keys()].filter((key) => key !== "skein:user");

/** Each way opens an offline tab of Ada, and returns a function that sends a message. */
const ways = {
  persist(t, store) {
    const { channel } = new Edge(t, Object.values(versions)[0], {}, (socket, channel) => {
      released.identify(socket, () => "ada");
      released.persist(channel, store);
    });
    return (n, signal) => released.send(channel, "m", { n }, { signal });
  },
  ...(released.SkeinClient && {
    SkeinClient(t, store) {
      const room = new App(t, { Client: released.SkeinClient, store, expectedUser: "ada" }).client.join("room:1");
      return (n, signal) => room.send("m", { n }, { signal });
    },
  }),
};

for (const [name, way] of Object.entries(ways)) {
  describe(name, () => {
    function oldTab(t, store) {
      const send = way(t, store);
      return async (numbers, signal) => {
        for (const n of numbers) send(n, signal).catch(() => {});
        await settle();
      };
    }

    async function newTab(t, store) {
      const app = new App(t, { store, expectedUser: "ada" });
      app.client.join("room:1");
      await settle();
      return app;
    }

    const drain = async (app) => (await app.drain()).map(({ n }) => n);

    test("a full store opens whole", async (t) => {
      const store = new Storage();
      await oldTab(t, store)(range(40));
      store.fits = () => false;
      assert.deepEqual(await drain(await newTab(t, store)), range(40));
    });

    test("wherever the new tab ends, the next one sends the rest", async (t) => {
      const store = new Storage();
      await oldTab(t, store)(range(40));
      store.copies.length = 0;
      await drain(await newTab(t, store));
      assert.deepEqual(messagesIn(store), []);
      let sent = 0;
      for (const copy of store.copies.map((items) => new Storage(items))) {
        const rest = await drain(await newTab(t, copy));
        assert.deepEqual([rest, messagesIn(copy)], [range(40).slice(40 - rest.length), []]);
        assert.ok(40 - rest.length <= sent + 3, `after ${sent} messages, one write has left only ${rest}`);
        sent = 40 - rest.length;
      }
    });

    test("each connection finds what the old tab has added or cancelled", async (t) => {
      const [store, cancelled] = [new Storage(), new AbortController()];
      const write = oldTab(t, store);
      await write([0, 1]);
      await write(["cancelled"], cancelled.signal);
      const app = await newTab(t, store);
      cancelled.abort();
      await write([2]);
      assert.deepEqual([await drain(app), messagesIn(store), app.errors], [[0, 1, 2], [], []]);
    });

    test("a reply changes no key to which the old tab is adding", async (t) => {
      const store = new Storage();
      const write = oldTab(t, store);
      await write([0]);
      const app = await newTab(t, store);
      await app.accept();
      await write([1]);
      // Since 0.7.0, a message has its own key, which can be removed.
      const rest = [...store].filter(([key]) => !/:m:.*:00$/.test(key));
      const left = rest.length < store.size ? [1] : [0, 1];
      assert.deepEqual([await app.reply(), [...store].filter(([key]) => !key.includes("cursor"))], [{ n: 0 }, rest]);
      assert.deepEqual([await drain(await newTab(t, store)), messagesIn(store)], [left, []]);
    });

    test("new messages outlast a rollback", async (t) => {
      const store = new Storage();
      const { client } = await newTab(t, store);
      await client.join("room:1").enqueue("m", { n: 0 }).stored;
      await client.close();
      await oldTab(t, store)([1]);
      assert.deepEqual((await drain(await newTab(t, store))).sort(), [0, 1]);
    });
  });
}
