// useQuery and useList with <Activity>, optimistic writes and closed channels, with a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { transformSync } from "esbuild";
import { Activity, act, createElement as h, startTransition, useEffect, useLayoutEffect, useOptimistic } from "react";
import { blocks, evaluate } from "../lib/blocks.mjs";
import { useChannel, useList, usePresence, useQuery } from "../react.mjs";
import { Page } from "./react-page.mjs";

const hooks = {
  useQuery: (client, topic, load) => useQuery(client, topic, { load }),
  useList: (client, topic, load) => useList(client, topic, { event: "item", load }),
};

/** shown returns a page with a current screen. Its commits are the texts that a user could have seen. */
async function shown(t, useLive, options) {
  const page = Object.assign(new Page(t, options), { bodyOf: (url, id) => [{ id }], commits: [] });
  function Screen({ topic = "project:1", load = "/a" }) {
    page.result = useLive(page.client, topic, load);
    page.users = usePresence(page.client, topic, { params: { user_id: "ada" } });
    const { status, data, items = data } = page.result;
    const text = `${status} ${items?.[0]?.id}`;
    useLayoutEffect(() => void page.commits.push(text));
    return h("p", null, text, status !== "loading" && h("input"));
  }
  page.Query = ({ mode = "visible", ...props }) => h(Activity, { mode }, h(Screen, props));
  await page.render({});
  assert.equal(await page.after(100), "current 1");
  return page;
}

const logInBob = (page) => Object.assign(page, { user: "bob" }).drop();
const endsOfLogin = {
  "another user": [{}, logInBob],
  "another user than the expected one": [{ expectedUser: "ada", onError() {} }, logInBob],
  "a disconnect": [{}, (page) => page.client.disconnect()],
  "a login that no edge has confirmed": [{}, (page) => {
    page.isDown = true;
    page.client.disconnect();
    page.client.connect();
  }],
  "the client's close": [{ expectedUser: "ada" }, (page) => page.client.close()],
};

for (const [name, useLive] of Object.entries(hooks)) {
  test(`a hidden ${name} keeps its data and its children, and makes no request`, async (t) => {
    const page = await shown(t, useLive);
    const input = page.container.querySelector("input");
    await page.render({ mode: "hidden" });
    page.change(2);
    page.drop();
    await page.after(3000);
    assert.deepEqual([page.joined.size, page.urls.length], [0, 1]);

    Object.assign(page, { latency: 500, commits: [] });
    for (const mode of ["visible", "hidden", "visible"]) await page.render({ mode });
    await page.after(1000);
    assert.deepEqual([...new Set(page.commits)], ["stale 1", "current 2"]);
    assert.ok(page.container.querySelector("input") === input);
  });

  for (const [event, [options, endLogin]] of Object.entries(endsOfLogin)) {
    for (const mode of ["hidden", "visible"]) {
      test(`a ${mode} ${name} drops its kept data after ${event}`, async (t) => {
        const page = Object.assign(await shown(t, useLive, options), { latency: Infinity });
        await page.render({ mode: "hidden" });
        await page.render({ mode });
        await act(async () => endLogin(page));
        assert.equal(await page.after(1100), "loading undefined");
        assert.equal(await page.render({}), "loading undefined");
      });
    }
  }

  test(`a hidden ${name} shows no data of its previous topic`, async (t) => {
    const page = Object.assign(await shown(t, useLive), { latency: 500, value: 2 });
    await page.render({ mode: "hidden" });
    page.commits = [];
    for (const mode of ["hidden", "visible"]) await page.render({ mode, topic: "project:2", load: "/b" });
    await page.after(1000);
    assert.deepEqual([...new Set(page.commits)], ["loading undefined", "current 2"]);
  });

  test(`a hidden ${name} keeps the status of a refusal`, async (t) => {
    const page = await shown(t, useLive, { onError() {} });
    fetch.mock.mockImplementationOnce(async () => ({ status: 403, headers: new Headers(), text: async () => "" }));
    await act(async () => page.result.reload());
    page.latency = 500;
    for (const mode of ["hidden", "visible"]) await page.render({ mode });
    assert.equal(page.result.error.status, 403);
    assert.equal(await page.after(1000), "current 1");
  });

  test(`reload of ${name} brings back a closed channel with its presence`, async (t) => {
    const page = await shown(t, useLive);
    page.closeChannel();
    assert.equal(await page.after(3000), "stale 1");
    await act(async () => page.result.reload());
    page.write(null, null, "project:1", "presence_state", { ada: { metas: [{ phx_ref: "1" }] } });
    assert.deepEqual([await page.after(0), page.users.length, page.joinParams.user_id], ["current 1", 1, "ada"]);
    await page.result.send?.("say", {});
  });

  test(`an effect can return the result of reload of ${name}`, async (t) => {
    const page = await shown(t, (client, topic, load) => {
      const live = useLive(client, topic, load);
      useEffect(() => live.reload(), [load]);
      return live;
    });
    await page.render({ load: "/b" });
    assert.equal(await page.after(100), "current 1");
  });

  test(`the hook of docs/members.md brings back a ${name} whose removal was undone at once`, async (t) => {
    const [recipe] = blocks("docs/members.md", "jsx");
    const page = await shown(t, (client, topic, load) => {
      const live = useLive(client, topic, load);
      evaluate(recipe, { client, useChannel }, "useReturn").useReturn("ada", 1, live.reload);
      return live;
    });

    page.closeChannel();
    page.publish("user:ada", "room", { id: 1, deleted: true });
    page.publish("user:ada", "room", { id: 1 });
    page.change(2);
    assert.equal(await page.after(5000), "current 2");
  });

  test(`the checkbox of docs/react.md does not flip back with ${name}`, async (t) => {
    const page = Object.assign(new Page(t), { value: false, bodyOf: (url, done) => [{ id: 1, done }] });
    const { code } = transformSync(blocks("docs/react.md", "jsx")[1], { loader: "jsx", jsxFactory: "h" });
    const values = [];
    function watchedOptimistic(actual) {
      const result = useOptimistic(actual);
      useLayoutEffect(() => void (values.at(-1) === result[0] || values.push(result[0])));
      return result;
    }
    const saveTask = async (id, { done }) => (page.value = done);
    const { Task } = evaluate(code, { h, saveTask, startTransition, useOptimistic: watchedOptimistic }, "Task");
    await page.render({}, () => {
      const { data = [], items = data, reload } = useLive(page.client, "project:1", "/a");
      return items.map((task) => h(Task, { key: task.id, task, reload }));
    });

    page.latency = 500;
    await act(async () => page.container.querySelector("input").click());
    await page.after(1000);
    assert.deepEqual([values, page.urls.length], [[false, true], 2]);
  });
}

test("another URL does not make a closed useList join", async (t) => {
  const page = await shown(t, hooks.useList);
  page.closeChannel();
  await page.after(0);
  await page.render({ load: "/b" });
  assert.deepEqual([await page.after(2000), page.joins.length], ["stale 1", 1]);
});

for (const [kind, options] of [["query", {}], ["list", { event: "item" }]]) {
  test(`an effect can return the result of reload of a plain ${kind}`, async (t) => {
    let live;
    const page = await shown(t, (client, topic, load) => {
      live ??= client[kind](topic, { load, ...options });
      useEffect(() => live.reload(), [load]);
      return useQuery(client, topic, { load });
    });
    await page.render({ load: "/b" });
    assert.equal(await page.after(100), "current 1");

    const reloading = live.reload();
    assert.ok(reloading instanceof Promise);
    assert.deepEqual(await Promise.all([reloading, reloading.finally(() => {})]), [true, true]);
  });
}

test("a useList that reloads after each error tries one return, and keeps its presence for the next", async (t) => {
  const page = await shown(t, (...args) => {
    const list = hooks.useList(...args);
    useEffect(() => void (list.error?.reason === "removed" && list.reload()), [list.error]);
    return list;
  });
  page.rejections.set("project:1", "no member");
  page.closeChannel();
  await page.after(100);
  assert.deepEqual([await page.after(15_000), page.joins.length], ["stale 1", 2]);

  page.rejections.clear();
  await act(async () => page.result.reload());
  page.write(null, null, "project:1", "presence_state", { ada: { metas: [{ phx_ref: "1" }] } });
  assert.deepEqual([await page.after(0), page.users.length, page.joinParams.user_id], ["current 1", 1, "ada"]);
});

for (const [name, joins] of [["useList", 1], ["useQuery", 2]]) {
  test(`the URLs of a closed ${name} cost no token, and skip no pause`, async (t) => {
    const getToken = t.mock.fn(() => "token");
    const page = await shown(t, hooks[name], { getToken });
    page.rejections.set("project:1", "no member");
    page.closeChannel();
    await page.after(3000);
    for (const load of ["/b", "/c", "/d"]) await page.render({ load });
    assert.deepEqual([page.joins.length, getToken.mock.callCount()], [joins, 1]);
  });
}
