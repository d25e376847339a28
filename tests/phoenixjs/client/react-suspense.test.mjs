// useQuery and useList behind the fallback of <Suspense>, in each major version of React.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";
import { Site } from "../../../clients/js/src/testing/scripted-query.mjs";
import "../react.mjs"; // for the DOM

globalThis.IS_REACT_ACT_ENVIRONMENT = true;

/** bundled returns React and the hooks, as a bundler joins them. */
function bundled(suffix) {
  const folder = fileURLToPath(new URL(".", import.meta.url));
  const contents = `export * from "react"; export { createRoot } from "react-dom/client";
    export * from "../../../clients/js/react.js";`;
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: folder },
    absWorkingDir: folder,
    alias: { "react": `react${suffix}`, "react-dom": `react-dom${suffix}` },
    bundle: true,
    globalName: "page",
    write: false,
  });
  // React uses a MessageChannel, and the real one would keep Node running.
  return new Function("MessageChannel", `${outputFiles[0].text}; return page`)(ImmediateChannel);
}

class ImmediateChannel {
  port1 = {};
  port2 = { postMessage: () => setImmediate(() => this.port1.onmessage()) };
}

for (const suffix of ["", "-18"]) {
  for (const hook of ["useQuery", "useList"]) {
    test(`${hook} of react${suffix} keeps initialData through the two mounts of Strict Mode`, async (t) => {
      const { StrictMode, act, createElement: h, createRoot, [hook]: useLive } = bundled(suffix);
      const site = Object.assign(new Site(t, { expectedUser: "ada" }), { latency: 1000, value: [{ id: 2 }] });
      const rendered = { initialData: [{ id: 1 }], renderedFor: "ada" };
      const options = { load: site.load, ...rendered, ...(hook === "useList" && { event: "item" }) };
      const seen = new Set();
      function Screen() {
        const { status, data, items = data } = useLive(site.client, "project:1", options);
        seen.add(`${status} ${items?.[0]?.id}`);
        return null;
      }

      const root = createRoot(document.createElement("div"));
      await act(async () => root.render(h(StrictMode, null, h(Screen))));
      await act(() => site.pass(1100));
      await act(async () => root.unmount());
      assert.deepEqual([[...seen], site.loads.length], [["stale 1", "current 2"], 1]);
    });
  }
}

/** watchers returns the callbacks through which the client keeps the data of hooks. */
function watchers(client, method) {
  const active = new Set();
  const open = client[method];
  client[method] = (topic, options, hook) => open(topic, options, {
    ...hook,
    onOpen: (controls) => hook.onOpen({
      ...controls,
      watchUser(forget) {
        const unwatch = controls.watchUser(forget);
        active.add(forget);
        return () => (active.delete(forget), unwatch());
      },
    }),
  });
  return active;
}

for (const suffix of ["-18", ""]) {
  const { Suspense, act, createElement: h, createRoot, useList, useQuery, version } = bundled(suffix);
  const hooks = {
    query: (site) => useQuery(site.client, "project:1", { load: site.load }),
    list: (site) => useList(site.client, "project:1", { event: "item", load: site.load }),
  };

  for (const [method, useLive] of Object.entries(hooks)) {
    test(`React ${version}: a ${method} that unmounts behind a fallback leaves nothing in the client`, async (t) => {
      const site = Object.assign(new Site(t), { value: [] });
      const active = watchers(site.client, method);
      const container = document.createElement("div");
      const root = createRoot(container);
      const Screen = () => useLive(site).status;
      function Sibling({ suspends }) {
        if (suspends) throw new Promise(() => {});
      }
      async function render(suspends) {
        await act(async () => root.render(h(Suspense, { fallback: "wait" }, h(Screen), h(Sibling, { suspends }))));
        await act(() => site.pass(1000));
        return container.textContent;
      }

      assert.deepEqual([await render(false), await render(true)], ["current", "wait"]);
      assert.deepEqual([await render(false), site.loads.length], ["current", 1]);
      await render(true);
      await act(async () => root.unmount());
      await site.pass(1000);
      assert.deepEqual([active.size, site.joined.size], [0, 0]);
    });
  }
}
