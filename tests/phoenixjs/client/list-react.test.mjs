// useList of clients/js in React's strict mode, with a scripted edge.

import assert from "node:assert/strict";
import { test } from "node:test";
import { act, createElement as h, StrictMode } from "react";
import { createRoot, renderToString, useChannel, useList, usePresence } from "../react.mjs";
import { settle } from "../../../clients/js/src/testing/scripted-edge.mjs";
import { ListApp } from "../../../clients/js/src/testing/scripted-list.mjs";

globalThis.IS_REACT_ACT_ENVIRONMENT = true;

function Items({ client, topic = "room:1", seen = [], ...options }) {
  const { items, status, error } = useList(client, topic, { event: "item", ...options });
  seen.push([status, error?.reason, ...items.map(({ id }) => id)].filter(Boolean).join(" "));
  return seen.at(-1);
}

/** Page is an app with a root of React. It fails the test if React complains. */
class Page extends ListApp {
  container = document.createElement("div");
  root = createRoot(this.container);

  constructor(t) {
    super(t, null);
    const complaints = t.mock.method(console, "error");
    t.after(async () => {
      await act(async () => this.root.unmount());
      const texts = complaints.mock.calls.map(({ arguments: [text] }) => text);
      assert.deepEqual([texts.filter((text) => !/ExperimentalWarning/.test(text)), this.errors], [[], []]);
    });
  }

  /** after returns the text of the page. */
  async after(action) {
    await act(async () => {
      await action();
      await this.pass(300);
    });
    return this.container.textContent;
  }

  async render(props, component = Items) {
    await act(async () => this.root.render(h(StrictMode, null, h(component, { client: this.client, ...props }))));
    return this.after(settle);
  }
}

test("inline functions cause one join and one load, and the latest ones apply", async (t) => {
  const page = new Page(t);
  const props = (sign) => ({ load: (signal) => page.load(signal), sort: (a, b) => sign * (a.id - b.id) });
  assert.equal(await page.render(props(1)), "loading");
  assert.equal(await page.after(() => page.start([{ id: 2 }, { id: 1 }])), "current 1 2");
  assert.equal(await page.render(props(-1)), "current 2 1");
  assert.equal(await page.after(() => page.send({ id: 3 }, { id: 1, deleted: true })), "current 3 2");
  assert.deepEqual([page.frames, page.loads], [[], []]);
  assert.equal(await page.after(() => page.drop()), "stale not connected 3 2");
});

test("a component with an inline sort renders only for changes", async (t) => {
  const page = new Page(t);
  let renders = 0;
  function Sorted({ client }) {
    renders++;
    const options = { event: "item", load: () => [{ id: 1 }], sort: (a, b) => a.id - b.id };
    return useList(client, "room:1", options).items.length;
  }
  await page.render({}, Sorted);
  await page.after(() => page.accept());
  renders = 0;
  assert.equal(await page.after(() => page.send(...Array.from({ length: 500 }, (_, id) => ({ id })))), "500");
  await page.after(settle);
  assert.equal(renders, 2); // strict mode renders twice
});

test("an inline sort that never returns 0 does not render without end", async (t) => {
  const page = new Page(t);
  let renders = 0;
  function Sorted({ client }) {
    const sort = ++renders < 40 ? (a, b) => (a.day > b.day ? 1 : -1) : "-id"; // a loop would hang the test
    const load = () => [{ id: 1, day: 1 }, { id: 2, day: 1 }];
    return useList(client, "room:1", { event: "item", load, sort }).items.map(({ id }) => id).join();
  }
  await page.render({}, Sorted);
  assert.equal(await page.after(() => page.accept()), "1,2");
});

test("another topic never shows the previous items, and aborts their load", async (t) => {
  const page = new Page(t);
  await page.render({ load: page.load });
  await page.after(() => page.start([{ id: 1 }]));
  await page.after(() => page.drop().then(() => page.rejoin({ recovered: false })));
  const seen = [];
  await page.render({ topic: "room:2", load: page.load, seen });
  assert.deepEqual([new Set(seen), page.loads[0].signal.aborted], [new Set(["loading"]), true]);
  const frames = page.frames.map(([, , topic, event]) => `${event} ${topic}`);
  assert.deepEqual(frames.sort(), ["phx_join room:2", "phx_leave room:1"]);
});

test("another URL loads again, and keeps the items meanwhile", async (t) => {
  const page = new Page(t);
  const fetch = t.mock.method(globalThis, "fetch", async () => Response.json(await page.load()));
  await page.render({ load: "/items?limit=1" });
  await page.after(() => page.start([{ id: 2 }]));
  const seen = [];
  await page.render({ load: "/items?limit=2", seen });
  assert.deepEqual(new Set(seen), new Set(["stale catching up 2"]));
  assert.deepEqual(fetch.mock.calls.map(({ arguments: [url] }) => url), ["/items?limit=1", "/items?limit=2"]);
  assert.equal(await page.after(() => page.respond([{ id: 1 }, { id: 2 }])), "current 1 2");
});

test("a server, a missing topic and a closed client join nothing", async (t) => {
  const page = new Page(t);
  page.conns[0].onopen();
  assert.equal(renderToString(h(Items, { client: page.client, load: page.load })), "loading");
  assert.equal(await page.render({ topic: null, load: page.load }), "loading");
  await page.client.close();
  assert.equal(await page.render({ load: page.load }), "loading channel closed");
  assert.deepEqual(page.frames, []);
});

test("useChannel tells whether it is loaded, and each hook names an unknown option", async (t) => {
  const page = new Page(t);
  const warn = t.mock.method(console, "warn", () => {});
  function Room({ client }) {
    const { loaded, loadError } = useChannel(client, "room:1", { onLoad: page.load, onError() {}, ongap() {} });
    usePresence(client, "room:1", { param: {} });
    useList(client, "room:1", { event: "item", load: () => [], sortBy: "id" });
    return `${loaded} ${loadError}`;
  }
  await page.render({}, Room);
  assert.equal(await page.after(() => page.accept()), "false null");
  assert.equal(await page.after(() => Promise.resolve(page.loads.shift().reject("404"))), "false 404");
  assert.equal(await page.after(() => page.pass(1000).then(() => page.respond())), "true null");
  assert.deepEqual(warn.mock.calls.map(({ arguments: [text] }) => text.match(/^\w+|"\w+"/g).join(" ")), [
    'useChannel "ongap" "onGap"', 'usePresence "param" "params"', 'useList "sortBy" "sort"',
  ]);
});
