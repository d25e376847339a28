// The options initialData and loadEarly of useQuery and useList, in Strict Mode and with a mocked clock.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Activity, StrictMode, act, createElement as h, useLayoutEffect } from "react";
import { everybody } from "../../../clients/js/src/index.js";
import { Site } from "../../../clients/js/src/testing/scripted-query.mjs";
import { flushSync, hydrateRoot, renderToString, useList, useQuery } from "../react.mjs";
import { Page } from "./react-page.mjs";

const rows = (id) => [{ id }];
const hooks = {
  useQuery,
  useList: (client, topic, options) => useList(client, topic, { event: "item", ...options }),
};

/** pageOf returns a page whose route takes a second. Its component passes a new array in each render. */
function pageOf(t, useLive, options = { expectedUser: "ada" }) {
  const page = Object.assign(new Page(t, options), { latency: 1000, bodyOf: (url, n) => rows(`${url}=${n}`) });
  page.Screen = ({ client = page.client, topic = "project:1", load = "/a", rendered, ...others }) => {
    const initialData = rendered && rows(rendered);
    const { status, data, items = data } = useLive(client, topic, { load, initialData, renderedFor: "ada", ...others });
    page.seen.push(`${status} ${items?.[0]?.id}`);
    return page.seen.at(-1);
  };
  page.Query = ({ mode = "visible", instance, ...props }) => {
    return h(Activity, { mode }, h(page.Screen, { key: instance, ...props }));
  };
  /** shown returns each text of a render and its effects once. */
  page.shown = async (props) => (await page.render(props), [...new Set(page.seen)]);
  page.logIn = async (user) => {
    await act(async () => Object.assign(page, { user }).drop(1001));
    await page.after(1000);
  };
  return page;
}

/** hydrate renders an element on a server, and then in the page. It returns the server's HTML. */
async function hydrate(page, onServer, inPage) {
  const html = renderToString(h(StrictMode, null, onServer));
  await act(async () => page.root.unmount());
  page.container.innerHTML = html;
  page.seen.length = 0;
  const options = { onRecoverableError: assert.fail };
  await act(async () => (page.root = hydrateRoot(page.container, h(StrictMode, null, inPage), options)));
  return html;
}

for (const [name, useLive] of Object.entries(hooks)) {
  describe(name, () => {
    test("a server renders the data, and hydration keeps it until the only load has ended", async (t) => {
      const page = pageOf(t, useLive);
      const onServer = h(page.Screen, { client: null, rendered: "x" });
      assert.equal(await hydrate(page, onServer, h(page.Screen, { rendered: "x" })), "stale x");
      assert.equal(await page.after(1000), "current /a=1");
      assert.deepEqual([[...new Set(page.seen)], page.urls], [["stale x", "current /a=1"], ["/a"]]);
    });

    test("after a logout before the hydration, the data is dropped without a mismatch", async (t) => {
      const page = pageOf(t, useLive);
      await page.client.close();
      await hydrate(page, h(page.Screen, { client: null, rendered: "x" }), h(page.Screen, { rendered: "x" }));
      assert.equal(await page.after(0), "loading undefined");
    });

    for (const missing of ["client", "topic"]) {
      test(`the data stays when the ${missing} arrives, and is gone for good when it leaves`, async (t) => {
        const page = pageOf(t, useLive);
        const props = { rendered: "x", renderedFor: everybody };
        assert.deepEqual(await page.shown({ ...props, [missing]: null }), ["stale x"]);
        assert.deepEqual(await page.shown(props), ["stale x"]);
        assert.deepEqual(await page.shown({ ...props, [missing]: null }), ["loading undefined"]);
        assert.deepEqual(await page.shown(props), ["loading undefined"]);
      });
    }

    test("another topic and URL take a new value, but never the old one", async (t) => {
      const page = pageOf(t, useLive);
      const project = (id, rendered) => page.shown({ topic: `project:${id}`, load: `/${id}`, rendered });
      await project(1, "one");
      assert.deepEqual(await project(2, "one"), ["loading undefined"]);
      assert.deepEqual(await project(2, "two"), ["loading undefined"]);
      assert.deepEqual(await project(3, "three"), ["stale three"]);
      assert.equal(await page.after(1000), "current /3=1");
      assert.deepEqual(await project(4, "three"), ["loading undefined"]);
    });

    test("another URL or a later value never replaces loaded data", async (t) => {
      const page = pageOf(t, useLive);
      await page.render({ rendered: "x" });
      await page.after(1000);
      assert.deepEqual(await page.shown({ rendered: "y" }), ["current /a=1"]);
      assert.deepEqual(await page.shown({ rendered: "y", load: "/b" }), ["stale /a=1"]);
    });

    test("the client of the next user does not get the old value, also in a new component", async (t) => {
      const page = pageOf(t, useLive, { expectedUser: "ada" });
      const { client } = Object.assign(new Site(t, { expectedUser: "bob" }), { user: "bob" });
      const initialData = rows("x");
      assert.deepEqual(await page.shown({ initialData }), ["stale x"]);
      assert.deepEqual(await page.shown({ rendered: "x", client }), ["loading undefined"]);
      assert.deepEqual(await page.shown({ initialData, client, instance: 2 }), ["loading undefined"]);
    });

    test("a change of the user drops the data, and a new component does not bring it back", async (t) => {
      const page = Object.assign(pageOf(t, useLive, {}), { latency: Infinity });
      const initialData = rows("x");
      assert.equal(await page.render({ initialData }), "stale x");
      await page.logIn("bob");
      assert.equal(await page.render({ initialData }), "loading undefined");
      assert.deepEqual(await page.shown({ initialData, instance: 2 }), ["loading undefined"]);
    });

    test("a component that was hidden shows its latest data, or nothing to another user", async (t) => {
      const page = pageOf(t, useLive, {});
      await page.render({ rendered: "x" });
      await page.after(1000);
      await page.render({ rendered: "x", mode: "hidden" });
      assert.deepEqual(await page.shown({ rendered: "x" }), ["stale /a=1"]);
      await page.render({ rendered: "x", mode: "hidden" });
      await page.logIn("bob");
      assert.deepEqual(await page.shown({ rendered: "x" }), ["loading undefined"]);
    });

    test("a user's data waits for a client of that user, because anybody can be in front of the page", async (t) => {
      const page = pageOf(t, useLive);
      assert.deepEqual(await page.shown({ rendered: "x", client: null }), ["loading undefined"]);
      assert.deepEqual(await page.shown({ rendered: "x" }), ["stale x"]);
    });

    test("the first client of a page does not get another user's data, and hydration removes it", async (t) => {
      const page = Object.assign(pageOf(t, useLive, { expectedUser: "bob" }), { user: "bob" });
      assert.deepEqual(await page.shown({ rendered: "x" }), ["loading undefined"]);
      await hydrate(page, h(page.Screen, { client: null, rendered: "x" }), h(page.Screen, { rendered: "x" }));
      assert.equal(page.container.textContent, "loading undefined");
    });

    test("data without renderedFor is rendered nowhere, and causes a warning", async (t) => {
      const warn = t.mock.method(console, "warn", () => {}).mock;
      const page = pageOf(t, useLive);
      const element = h(page.Screen, { rendered: "x", renderedFor: undefined });
      assert.equal(await hydrate(page, element, element), "loading undefined");
      await page.after(1000);
      assert.deepEqual([...new Set(page.seen)], ["loading undefined", "current /a=1"]);
      assert.match(warn.calls.map(({ arguments: [text] }) => text).join(), RegExp(`^${name}: initialData is ignored`));
    });

    test("a value keeps the user with whom it came", async (t) => {
      const page = Object.assign(pageOf(t, useLive, { expectedUser: "bob" }), { user: "bob" });
      await page.render({ rendered: "x", client: null });
      assert.deepEqual(await page.shown({ rendered: "x", renderedFor: "bob" }), ["loading undefined"]);
    });

    test("a hidden component does not show its first value under the user of a later one", async (t) => {
      const page = Object.assign(pageOf(t, useLive, { expectedUser: "bob" }), { user: "bob" });
      await page.render({ rendered: "x", mode: "hidden" });
      const next = { rendered: "y", renderedFor: "bob", load: "/b" };
      await page.render({ ...next, mode: "hidden" });
      assert.ok(!page.seen.includes("stale x"));
      assert.ok(!(await page.shown(next)).includes("stale x"));
    });

    test("a component without a topic drops the data at a logout", async (t) => {
      const page = pageOf(t, useLive);
      assert.equal(await page.render({ rendered: "x", topic: null }), "stale x");
      await act(() => page.client.close());
      assert.equal(page.container.textContent, "loading undefined");
    });

    // Each row has the options of the client, and what happens before the screen is shown.
    const logouts = {
      "another user's connection": [{}, (page, show) => page.logIn("bob").then(() => act(async () => show()))],
      "a refusal": [{ expectedUser: "ada", onError() {} }, (page, show) => {
        return page.logIn("bob").then(() => act(async () => show()));
      }],
      "a refusal by the connect handler": [{ expectedUser: "ada", onError() {} }, async (page, show) => {
        await act(async () => page.drop(4403, '{"reason":"no session"}'));
        page.isDown = true;
        await act(async () => show());
      }],
      "a disconnect in the same task": [{}, (page, show) => act(async () => (page.client.disconnect(), show()))],
      "a close in the same task": [{ expectedUser: "ada" }, (page, show) => {
        return act(async () => (void page.client.close(), show()));
      }],
    };
    for (const [logout, [options, logOutAnd]] of Object.entries(logouts)) {
      for (const firstMode of ["hidden", "visible"]) {
        test(`a screen that was first ${firstMode} commits nothing of its user after ${logout}`, async (t) => {
          const page = Object.assign(pageOf(t, useLive, options), { latency: Infinity });
          const commits = [];

          // The element stays the same, so showing the screen does not by itself render it again.
          const screen = h(page.Screen, { rendered: "x" });
          function App({ mode }) {
            useLayoutEffect(() => void commits.push(page.container.textContent));
            return h(Activity, { mode }, h("p", null, screen));
          }
          await page.render({ mode: firstMode }, App);
          const last = page.seen.at(-1);
          await page.render({ mode: "hidden" }, App);
          assert.equal(last, "stale x");

          commits.length = 0;
          const visible = h(StrictMode, null, h(App, { mode: "visible" }));
          await logOutAnd(page, () => flushSync(() => page.root.render(visible)));
          assert.deepEqual(commits, ["loading undefined"]);
        });
      }
    }

    test("with expectedUser, loadEarly renders nothing of another user", async (t) => {
      const page = pageOf(t, useLive, { expectedUser: "ada", getToken: () => new Promise(() => {}), onError() {} });
      await page.render({ loadEarly: true });
      assert.deepEqual([await page.after(2000), page.urls], ["loading undefined", ["/a"]]);
    });

    test("two components share a topic and a value", async (t) => {
      const page = pageOf(t, useLive);
      const initialData = rows("x");
      const Both = () => [h(page.Screen, { key: 1, initialData }), "|", h(page.Screen, { key: 2, initialData })];
      assert.equal(await page.render({}, Both), "stale x|stale x");
      assert.equal(await page.after(1000), "current /a=1|current /a=1");
      assert.deepEqual(page.joins, ["project:1"]);
    });

    test("loadEarly makes one request before the join, and one after it", async (t) => {
      const page = Object.assign(pageOf(t, useLive, {}), { isDown: true, latency: 100 });
      await page.render({ loadEarly: true });
      assert.deepEqual([await page.after(200), page.urls.length], ["stale /a=1", 1]);
      Object.assign(page, { isDown: false, value: 2 });
      assert.deepEqual([await page.after(5000), page.urls.length], ["current /a=2", 2]);
    });
  });
}

for (const initialData of [null, 0, false, "", []]) {
  test(`useQuery renders ${JSON.stringify(initialData)} as data`, async (t) => {
    const page = Object.assign(new Page(t), { latency: Infinity });
    const element = h(page.Query, { initialData, renderedFor: everybody });
    await hydrate(page, element, element);
    await page.after(100);
    assert.deepEqual([page.result.status, page.result.data], ["stale", initialData]);
    assert.deepEqual(page.seen.filter((text) => text.startsWith("loading")), []);
  });
}

test("useList sorts its items and hides deletions on a server too", () => {
  const initialData = [{ id: 1 }, { id: 2, deleted: true }, { id: 3 }];
  const options = { event: "item", load: "/a", sort: "-id", initialData, renderedFor: "ada" };
  const List = () => useList(null, "room:1", options).items.map(({ id }) => id).join();
  assert.equal(renderToString(h(List)), "3,1");
});
