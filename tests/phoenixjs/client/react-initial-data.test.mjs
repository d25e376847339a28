// The options initialData and loadEarly of useQuery and useList, in Strict Mode and with a mocked clock.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Activity, StrictMode, act, createElement as h } from "react";
import { Site } from "../../../clients/js/src/testing/scripted-query.mjs";
import { hydrateRoot, renderToString, useList, useQuery } from "../react.mjs";
import { Page } from "./react-page.mjs";

const rows = (id) => [{ id }];
const hooks = {
  useQuery,
  useList: (client, topic, options) => useList(client, topic, { event: "item", ...options }),
};

/** pageOf returns a page whose route takes a second. Its component passes a new array in each render. */
function pageOf(t, useLive, options) {
  const page = Object.assign(new Page(t, options), { latency: 1000, bodyOf: (url, n) => rows(`${url}=${n}`) });
  page.Screen = ({ client = page.client, topic = "project:1", load = "/a", rendered, ...others }) => {
    const initialData = rendered && rows(rendered);
    const { status, data, items = data } = useLive(client, topic, { load, initialData, ...others });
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
        assert.deepEqual(await page.shown({ rendered: "x", [missing]: null }), ["stale x"]);
        assert.deepEqual(await page.shown({ rendered: "x" }), ["stale x"]);
        assert.deepEqual(await page.shown({ rendered: "x", [missing]: null }), ["loading undefined"]);
        assert.deepEqual(await page.shown({ rendered: "x" }), ["loading undefined"]);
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
      const page = Object.assign(pageOf(t, useLive), { latency: Infinity });
      const initialData = rows("x");
      await page.render({ initialData });
      await page.logIn("bob");
      assert.equal(await page.render({ initialData }), "loading undefined");
      assert.deepEqual(await page.shown({ initialData, instance: 2 }), ["loading undefined"]);
    });

    test("a component that was hidden shows its latest data, or nothing to another user", async (t) => {
      const page = pageOf(t, useLive);
      await page.render({ rendered: "x" });
      await page.after(1000);
      await page.render({ rendered: "x", mode: "hidden" });
      assert.deepEqual(await page.shown({ rendered: "x" }), ["stale /a=1"]);
      await page.render({ rendered: "x", mode: "hidden" });
      await page.logIn("bob");
      assert.deepEqual(await page.shown({ rendered: "x" }), ["loading undefined"]);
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
      const page = Object.assign(pageOf(t, useLive), { isDown: true, latency: 100 });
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
    await hydrate(page, h(page.Query, { initialData }), h(page.Query, { initialData }));
    await page.after(100);
    assert.deepEqual([page.result.status, page.result.data], ["stale", initialData]);
    assert.deepEqual(page.seen.filter((text) => text.startsWith("loading")), []);
  });
}

test("useList sorts its items and hides deletions on a server too", () => {
  const initialData = [{ id: 1 }, { id: 2, deleted: true }, { id: 3 }];
  const options = { event: "item", load: "/a", sort: "-id", initialData };
  const List = () => useList(null, "room:1", options).items.map(({ id }) => id).join();
  assert.equal(renderToString(h(List)), "3,1");
});
