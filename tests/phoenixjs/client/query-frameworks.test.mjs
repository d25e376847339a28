// useQuery in React's strict mode, the URL of useList, and the recipes for queries, with a mocked clock.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { act, createElement as h, useEffect } from "react";
import { blocks, evaluate } from "../lib/blocks.mjs";
import { renderToString, useList, useQuery } from "../react.mjs";
import { Page } from "./react-page.mjs";

globalThis.Element ??= window.Element;
globalThis.HTMLElement ??= window.HTMLElement;
globalThis.SVGElement ??= window.SVGElement;
const Vue = await import("vue"); // it looks for the document when it is loaded

test("new arrays and options in each render cause one join and one load", async (t) => {
  const page = new Page(t);
  await page.render({ topics: ["a", "b"] });
  assert.equal(await page.render({ topics: ["b", "a", "b"], headers: { "X-A": "1" } }), "current /a=1");
  assert.deepEqual([page.joins, page.urls], [["a", "b"], ["/a"]]);
  page.seen.length = 0;
  page.publish("a");
  await page.after(2000);
  assert.deepEqual([page.seen, page.urls.length, page.headers["x-a"]], [[], 2, "1"]);
  page.change(2, "b");
  assert.equal(await page.after(3000), "current /a=2");
});

test("an empty array loads once, and null and a server load nothing", async (t) => {
  const page = new Page(t);
  assert.equal(renderToString(h(page.Query)), "loading undefined");
  assert.equal(await page.render({ topics: null }), "loading undefined");
  assert.equal(await page.render({ topics: [] }), "current /a=1");
  assert.equal(await page.render({ topics: null }), "loading undefined");
  await page.client.close();
  assert.equal(await page.render({}), "loading: channel closed undefined");
  assert.deepEqual([page.joins, page.urls], [[], ["/a"]]);
});

test("two components share a topic, and one can unmount", async (t) => {
  const page = new Page(t);
  const Both = ({ urls }) => urls.map((load) => h(page.Query, { key: load, load }));
  assert.equal(await page.render({ urls: ["/a", "/b"] }, Both), "current /a=1current /b=1");
  await page.render({ urls: ["/b"] }, Both);
  page.change(2);
  assert.equal(await page.after(1300), "current /b=2");
  assert.deepEqual([page.joins, page.urls], [["project:1"], ["/a", "/b", "/b"]]);
});

for (const [name, next, meanwhile, joined] of [
  ["URL", { load: "/b" }, "stale: catching up /a=1", ["project:1"]],
  ["topics", { topics: ["project:1", "users"] }, "stale: catching up /a=1", ["project:1", "users"]],
  ["URL and topics", { topics: "project:2", load: "/b" }, "loading undefined", ["project:2"]],
]) {
  test(`after a change of the ${name}, the page shows "${meanwhile}"`, async (t) => {
    const page = new Page(t);
    await page.render({});
    [page.latency, page.value] = [500, 2];
    await page.render(next);
    assert.deepEqual(new Set(page.seen), new Set([meanwhile]));
    assert.equal(await page.after(5000), `current ${next.load ?? "/a"}=2`);
    assert.deepEqual([[...page.joined.keys()], page.urls.length], [joined, 2]);
  });
}

const topicSets = [[], ["a"], ["b"], ["a", "b"]];
for (const shared of [[], ["a", "b"]]) {
  for (const from of topicSets) {
    for (const to of topicSets.filter((topics) => topics !== from)) {
      test(`the same data is current after the topics [${from}] become [${to}], beside [${shared}]`, async (t) => {
        const page = new Page(t);
        const Both = ({ topics }) => [h(page.Query, { key: 1, topics }), h(page.Query, { key: 2, topics: shared })];
        await page.render({ topics: from }, Both);
        await page.render({ topics: to }, Both);
        assert.equal(await page.after(2000), "current /a=1current /a=1");
      });
    }
  }
}

test("with a function in load, other topics never show the previous data", async (t) => {
  const page = new Page(t);
  await page.render({ load: () => "one" });
  assert.equal(await page.render({ topics: "project:2", load: () => "two" }), "current two");
  assert.ok(!page.seen.some((text) => text.includes("one")));
});

test("a new refresh applies at once, and is checked", async (t) => {
  const page = new Page(t);
  await page.render({ refresh: Infinity });
  page.value = 2;
  await page.render({ refresh: 1000 });
  assert.equal(await page.after(1200), "current /a=2");
  await assert.rejects(page.render({ refresh: 0 }), /refresh must be a number of milliseconds above 0/);
});

const hooks = {
  useQuery: (client, load) => useQuery(client, "project:1", { load }),
  useList: (client, load) => useList(client, "project:1", { event: "item", load }),
};
for (const [name, useLive] of Object.entries(hooks)) {
  /** pageOf returns a page whose component shows the status and the URL that was loaded. */
  function pageOf(t) {
    const page = Object.assign(new Page(t), { bodyOf: (id) => [{ id }] });
    page.warn = t.mock.method(console, "warn", () => {}).mock;
    page.Query = ({ load, filter }) => {
      const { status, data, items = data, reload } = useLive(page.client, load());
      useEffect(() => void (filter && reload()), [filter, reload]);
      return `${status} ${items?.[0]?.id}`;
    };
    return page;
  }

  test(`${name} refreshes once a minute by default`, async (t) => {
    const page = pageOf(t);
    await page.render({ load: () => "/a" });
    page.bodyOf = () => [{ id: "unpublished" }];
    assert.equal(await page.after(59_000), "current /a");
    assert.equal(await page.after(8000), "current unpublished");
  });

  test(`${name} slows down a URL that differs in every render`, async (t) => {
    const page = pageOf(t);
    let renders = 0;
    page.latency = 100;
    await page.render({ load: () => `/a?from=${renders++}` });
    assert.match(await page.after(60_000), /^stale/);
    assert.ok(page.urls.length <= 13, `${page.urls.length} loads`);
    assert.match(page.warn.calls.map(({ arguments: [text] }) => text).join(), /^use\w+: the URL or the topics differ/);
  });

  for (const latency of [50, 500]) {
    test(`${name} follows a text field whose route needs ${latency} ms`, async (t) => {
      const page = Object.assign(pageOf(t), { latency });
      for (let i = 0; i <= 50; i++) {
        await page.render({ load: () => `/a?q=${i}` });
        await page.after(200);
      }
      assert.deepEqual([await page.after(2000), page.warn.callCount()], ["current /a?q=50", 0]);
    });
  }

  test(`${name} is current again if another URL or a function returns the same data at once`, async (t) => {
    const page = Object.assign(pageOf(t), { bodyOf: () => [{ id: 1 }] });
    for (const load of ["/a", "/b", () => [{ id: 1 }], "/a"]) {
      await page.render({ load: () => load });
      assert.equal(await page.after(2000), "current 1");
    }
  });

  test(`reload of ${name} uses the function of the latest render`, async (t) => {
    const page = pageOf(t);
    for (const filter of ["open", "done"]) {
      await page.render({ filter, load: () => () => [{ id: filter }] });
      assert.equal(await page.after(300), `current ${filter}`);
    }
  });
}

test("the component of docs/react.md shows its project and its status", async (t) => {
  const require = createRequire(new URL("../../../web/package.json", import.meta.url));
  const { transformSync } = await import(require.resolve("rolldown/utils"));
  const jsx = { runtime: "classic", pragma: "h" };
  const { code } = transformSync("page.jsx", blocks("docs/react.md", "jsx")[0], { jsx });
  const page = Object.assign(new Page(t), { bodyOf: (name, id) => ({ name, tasks: [{ id, title: ` task ${id}` }] }) });
  const { Project } = evaluate(code, { h, socket: page.client, useQuery }, "Project");
  assert.equal(await page.render({ id: 1 }, Project), "/projects/1 task 1");
  page.change(2, "users");
  assert.equal(await page.after(1300), "/projects/1 task 2");
  await act(async () => page.client.disconnect());
  assert.equal(await page.after(0), "/projects/1This may be out of date: not connected task 2");
  fetch.mock.mockImplementation(async () => ({ status: 403, headers: new Headers(), text: async () => "" }));
  await act(async () => page.client.connect());
  page.publish("users");
  assert.equal(await page.after(3000), "/projects/1: status 403");
  page.errors.length = 0;
});

function vueRecipe(client) {
  const { getCurrentInstance, onBeforeMount, onMounted, shallowReactive, toRefs, toValue, watch } = Vue;
  const scope = { client, getCurrentInstance, onBeforeMount, onMounted, shallowReactive, toRefs, toValue, watch };
  return evaluate(blocks("docs/vue.md", "js")[1], scope, "useQuery");
}

/** vueScreen returns a component that has rendered data, and notes the data of each of its renders in page.seen. */
function vueScreen(page, renderedFor) {
  const recipe = vueRecipe(page.client);
  return Vue.defineComponent(() => {
    const { data } = recipe.useQuery("project:1", "/a", { initialData: "secret", renderedFor });
    return () => (page.seen.push(data.value), Vue.h("p", { title: data.value }, data.value ?? "Loading"));
  });
}

for (const [renderedFor, expected] of [["bob", "secret"], ["ada", undefined], [undefined, undefined]]) {
  test(`for Bob, each render of Vue has ${expected} of the data for ${renderedFor}`, async (t) => {
    t.mock.method(console, "warn", () => {});
    const page = Object.assign(new Page(t, { expectedUser: "bob" }), { user: "bob", latency: Infinity });
    const app = Vue.createApp(vueScreen(page, renderedFor));
    app.mount(document.createElement("div"));
    await page.pass(100);
    app.unmount();
    assert.deepEqual([...new Set(page.seen)], [expected]);
  });
}

test("Vue removes another user's data after the hydration, without a mismatch", async (t) => {
  const page = Object.assign(new Page(t, { expectedUser: "bob" }), { user: "bob", latency: Infinity });
  const screen = vueScreen(page, "ada");
  const container = document.createElement("div");
  container.innerHTML = await (await import("vue/server-renderer")).renderToString(Vue.createSSRApp(screen));
  assert.equal(container.textContent, "secret");

  const warn = t.mock.method(console, "warn").mock;
  const app = Vue.createSSRApp(screen);
  app.mount(container);
  await Vue.nextTick();
  assert.deepEqual([container.innerHTML, warn.callCount()], ["<p>Loading</p>", 0]);
  app.unmount();
});

test("a screen that Vue keeps alive does not return with the previous user's data", async (t) => {
  const page = Object.assign(new Page(t, { expectedUser: "ada" }), { latency: Infinity });
  const [screen, isShown, container] = [vueScreen(page, "ada"), Vue.ref(true), document.createElement("div")];
  const app = Vue.createApp(() => Vue.h(Vue.KeepAlive, null, () => (isShown.value ? Vue.h(screen) : null)));
  app.mount(container);
  assert.equal(container.textContent, "secret");

  isShown.value = false;
  await Vue.nextTick();
  await page.client.close();
  isShown.value = true;
  await Vue.nextTick();
  assert.equal(container.textContent, "Loading");
  app.unmount();
});

test("the composable of docs/vue.md renders initialData on a server, and only for its first arguments", async (t) => {
  const page = Object.assign(new Page(t, { expectedUser: "ada" }), { latency: 500 });
  const recipe = vueRecipe(page.client);
  const id = Vue.ref(1);
  const options = { initialData: 0, renderedFor: "ada" };
  const component = Vue.defineComponent(() => {
    const { data, status } = recipe.useQuery(() => `project:${id.value}`, () => `/${id.value}`, options);
    return () => Vue.h("p", `${status.value} ${data.value}`);
  });
  const container = document.createElement("div");
  container.innerHTML = await (await import("vue/server-renderer")).renderToString(Vue.createSSRApp(component));
  assert.deepEqual([container.textContent, page.joins], ["stale 0", []]);

  const warn = t.mock.method(console, "warn").mock;
  const app = Vue.createSSRApp(component);
  app.mount(container);
  const after = (milliseconds) => page.pass(milliseconds).then(() => container.textContent);
  assert.equal(await after(100), "stale 0");
  assert.equal(await after(500), "current /1=1");
  id.value = 2;
  assert.deepEqual([await after(100), warn.callCount()], ["loading undefined", 0]);
  app.unmount();
});

test("the composable of docs/vue.md follows its arguments, and ends with its component", async (t) => {
  const page = new Page(t);
  const recipe = vueRecipe(Vue.reactive(page.client));
  const id = Vue.ref(1);
  const container = document.createElement("div");
  const app = Vue.createApp(Vue.defineComponent(() => {
    const { data, status } = recipe.useQuery(() => [`project:${id.value}`], () => `/projects/${id.value}`);
    return () => `${status.value} ${data.value}`;
  }));
  app.mount(container);
  const after = (milliseconds) => page.pass(milliseconds).then(() => container.textContent);
  assert.equal(await after(0), "current /projects/1=1");
  page.change(2);
  assert.equal(await after(1300), "current /projects/1=2");
  [page.latency, id.value] = [500, 2];
  assert.equal(await after(100), "loading undefined");
  assert.equal(await after(500), "current /projects/2=2");
  app.unmount();
  await after(100);
  assert.deepEqual([page.joined.size, page.urls.length], [0, 3]);
});
