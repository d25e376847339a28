// Two tabs that share IndexedDB. engines.mjs runs these tests in each browser engine.

import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually } from "./wait.mjs";

/** open runs in a page, and creates a client. The calls of its store that match window.late wait for window.release. */
async function open(url) {
  const result = (request) => new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  const opening = indexedDB.open("app");
  opening.onupgradeneeded = () => opening.result.createObjectStore("items");
  const database = await result(opening);
  const items = () => database.transaction("items", "readwrite").objectStore("items");
  const delay = (call) => window.late && call.match(window.late) && new Promise((end) => (window.release = end));
  window.store = {
    getItem: (key) => result(items().get(key)).finally(() => delay(`get ${key}`)),
    removeItem: (key) => result(items().delete(key)),
    async setItem(key, value) {
      await delay(`set ${key}`);
      await result(items().put(value, key));
    },
  };
  Object.assign(window, { stored: [], errors: [] });
  const onError = ({ message }) => window.errors.push(message);
  window.shared = new window.packages[1].SkeinClient(url, { expectedUser: "ada", store: window.store, onError });
}

const until = (tab, check, ...args) => eventually(`${check} for [${args}]`, () => tab.run(check, ...args));
const stores = (tab, text) => until(tab, (text) => window.stored.includes(text), text);
const hangs = (tab) => until(tab, () => Boolean(window.release));
const waitsForLock = (tab) => until(tab, async () => (await navigator.locks.query()).pending.length > 0);
const delay = (tab, pattern) => tab.run((pattern) => void (window.late = pattern), pattern);
const release = (tab) => tab.run(() => void (window.release(), (window.release = null)));

const enqueue = (tab, text, topic = "room:a") => tab.run((text, topic) => {
  void window.shared.join(topic).enqueue("say", { text }).stored.then(() => window.stored.push(text));
}, text, topic);

export function testSharedStore(chat, tabs) {
  async function reopen() {
    for (const tab of tabs()) await tab.visit(chat.url);
    for (const tab of tabs()) await tab.run(open, `ws://${chat.edge.host}/socket`);
    return tabs();
  }

  async function arrive(...texts) {
    await eventually(`the messages ${texts}`, async () => (await chat.stored()).length >= texts.length);
    assert.deepEqual((await chat.stored()).sort(), texts.map((text) => `ada: ${text}`).sort());
  }

  async function nextPageSends(...texts) {
    const [tab] = await reopen();
    await tab.run(() => window.shared.connect());
    await arrive(...texts);
    await until(tab, async () => !(await window.store.getItem("skein:@ada:topics")));
  }

  for (const [key, topic] of [["unsent", "room:a"], ["topics", "room:b"]]) {
    test(`a late write of the key ${key} erases no message of another tab`, async () => {
      const [first, second] = await reopen();
      await delay(first, `set .*:${key}`);
      await enqueue(first, "first");
      await hangs(first);
      await enqueue(second, "second", topic);
      await until(second, async () => window.stored.length > 0 || (await navigator.locks.query()).pending.length > 0);
      await delay(first, null);
      await release(first);
      await stores(first, "first");
      await stores(second, "second");
      await nextPageSends("first", "second");
    });
  }

  test("a busy tab lets another one write between its own writes", async () => {
    const [first, second] = await reopen();
    await delay(first, "set .*:unsent");
    await enqueue(first, "first");
    await hangs(first);
    await enqueue(first, "third");
    await enqueue(second, "second");
    await waitsForLock(second);
    await release(first);
    await stores(second, "second");
    await hangs(first);
    await delay(first, null);
    await release(first);
    await stores(first, "third");
    assert.deepEqual(await second.run(() => window.errors), []);
    await nextPageSends("first", "second", "third");
  });

  test("a tab that hangs loses its lock, and the other one reports that", async () => {
    const [first, second] = await reopen();
    await delay(first, "set .*:unsent");
    await enqueue(first, "never stored");
    await hangs(first);
    await enqueue(second, "second");
    await stores(second, "second");
    assert.match(await second.run(() => window.errors.join()), /another tab's write to the store took more/);
    await nextPageSends("second");
  });

  test("a page that returns from the browser's cache reads again before it writes", async () => {
    const [first, second] = await reopen();
    await enqueue(first, "first");
    await stores(first, "first");
    await delay(first, "get .*:unsent");
    await enqueue(first, "third");
    await hangs(first);
    // WebKit takes the locks of a page that it caches.
    await first.run(() => dispatchEvent(new PageTransitionEvent("pagehide", { persisted: true })));
    await second.run(() => navigator.locks.request("skein skein:@ada:unsent:room:a", { steal: true }, () => true));
    await enqueue(second, "second");
    await stores(second, "second");
    await first.run(() => dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true })));
    await delay(first, null);
    await release(first);
    await stores(first, "third");
    await nextPageSends("first", "second", "third");
  });

  test("a page that is being left writes without waiting for a lock", async () => {
    const [first, second] = await reopen();
    await second.run(() => new Promise((held) => {
      void navigator.locks.request("skein skein:@ada:unsent:room:a", () => new Promise(() => held()));
    }));
    await first.run(() => {
      const methods = ["getItem", "setItem", "removeItem"];
      const store = Object.fromEntries(methods.map((name) => [name, async (...args) => localStorage[name](...args)]));
      const room = new window.packages[1].SkeinClient("/socket", { expectedUser: "ada", store }).join("room:a");
      room.enqueue("say", { text: "waiting" });
      addEventListener("pagehide", () => room.enqueue("say", { text: "last" }));
    });
    await waitsForLock(first);
    await first.visit(chat.url); // the client of the chat sends what localStorage has
    await arrive("waiting", "last");
    await until(first, () => !localStorage["skein:@ada:topics"]);
  });
}
