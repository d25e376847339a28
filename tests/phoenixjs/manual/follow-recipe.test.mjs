// The recipe for follow in docs/server-sent-events.md, with a backend whose loads are slow or fail.

import assert from "node:assert/strict";
import { test } from "node:test";
import { follow } from "../../../clients/js/index.js";
import { blocks, evaluate } from "../lib/blocks.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const page = "docs/server-sent-events.md";

test("the entries equal the database after a slow load and a gap, and the page knows when they may not", async (t) => {
  const fleet = await new Fleet({ routers: 1, edges: 1, presence: 0, config: blocks(page, "yaml")[0] }).start();
  const [edge] = fleet.edges;
  const loads = [];
  let shown = "";
  const { feed } = evaluate(blocks(page, "js").find((code) => code.includes("{ follow }")), {
    follow: (url, _, listeners, options) => follow(edge.url + url, null, listeners, { ...options, onError() {} }),
    fetch: (_, { cache }) => new Promise((resolve) => loads.push({ cache, resolve })),
    show: (entries, current) => (shown = `${entries.map(({ id }) => id)} ${current ? "current" : "stale"}`),
  }, "feed");
  t.after(() => fleet.stop());
  t.after(() => feed.close());
  const shows = (text) => eventually(text, () => shown === text);
  const nextLoad = async () => {
    const { cache, resolve } = await eventually("a load", () => loads.shift());
    assert.equal(cache, "no-store");
    return (ids, status = 200) => resolve(Response.json(ids.map((id) => ({ id })), { status }));
  };

  const slow = await nextLoad();
  for (const entry of [{ id: 1, deleted: true }, { id: 3 }]) await fleet.publish("feed:1", "entry", entry);
  await shows("3 stale");
  slow([1, 2]);
  await shows("2,3 current");

  await Promise.all([edge.stop("SIGKILL"), fleet.routers[0].restart("SIGKILL")]);
  await shows("2,3 stale");
  await edge.start();
  (await nextLoad())([], 500);
  const retry = await nextLoad();
  assert.equal(shown, "2,3 stale");
  retry([3]);
  await shows("3 current");
});

test("a page that returns and gets no token learns that it has no stream", async (t) => {
  const window = (globalThis.window = new EventTarget());
  t.after(() => delete globalThis.window);
  const events = [];
  const note = ({ event }) => events.push(event);
  const joined = new TextEncoder().encode('data: {"topic":"feed:1","event":"skein:joined","payload":{}}\n\n');
  const fetch = async (_, { signal }) => new Response(new ReadableStream({
    start(stream) {
      stream.enqueue(joined);
      signal.onabort = () => stream.error(signal.reason);
    },
  }), { headers: { "content-type": "text/event-stream" } });
  const tokens = ["first"];
  const listeners = { "skein:joined": note, "skein:disconnected": note };
  const feed = follow("http://127.0.0.1/sse?topic=feed:1", () => tokens.pop(), listeners, { fetch, onError() {} });
  t.after(() => feed.close());
  await eventually("the join", () => events.length === 1);
  for (const name of ["pagehide", "pageshow"]) window.dispatchEvent(new Event(name));
  await eventually("the end", () => events.length === 2);
  assert.deepEqual(events, ["skein:joined", "skein:disconnected"]);
});
