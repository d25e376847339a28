// What the manual says about hidden tabs, in a Chromium whose tab is really hidden.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, before, test } from "node:test";
import { buildSync } from "esbuild";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { DevTools } from "../judge/devtools.mjs";
import { haproxyOfDemo } from "../lib/balancers.mjs";
import { blocks } from "../lib/blocks.mjs";
import { addresses, Fleet, run } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const remedy = (page, text) => blocks(page, "js").find((block) => block.includes(text));

// The page has one client of each kind. It notes the number of the last message that each has received.
const script = (url) => `
  import { Socket } from "phoenix";
  import { Socket as Socket17 } from "phoenix-1.7.14";
  import { createClient } from "@supabase/supabase-js";
  import { resume, SkeinClient } from "../../../clients/js/index.js";

  const mount = "${url}/socket".replace("http", "ws");
  function remediedSocket() {
    ${remedy("docs/compatibility.md", "reconnectWhenHidden").replace('"wss://skein.example.com/socket"', "mount")}
    return socket;
  }
  function join(socket, listener, prepare) {
    const channel = socket.channel("news");
    prepare?.(channel);
    channel.on("m", listener);
    channel.join();
    socket.connect();
  }
  function subscribe(listener, realtime) {
    const supabase = createClient("${url}", "key", { auth: { persistSession: false }, realtime });
    supabase.channel("news").on("broadcast", { event: "m" }, ({ payload }) => listener(payload)).subscribe();
    return supabase;
  }

  const kinds = {
    phoenix: (listener) => join(new Socket(mount), listener),
    resume: (listener) => join(new Socket(mount), listener, resume),
    supabase: (listener) => subscribe(listener),
    supabaseWithWorker: (listener) => subscribe(listener, { worker: true }),

    phoenix17: (listener) => join(new Socket17(mount), listener),
    remediedPhoenix: (listener) => join(remediedSocket(), listener),
    remediedResume: (listener) => join(remediedSocket(), listener, resume),
    remediedSupabase(listener) {
      const supabase = subscribe(listener);
      ${remedy("docs/supabase.md", "document.hidden")}
    },
    skeinClient(listener) {
      const client = new SkeinClient(mount);
      client.join("news").on("m", listener);
      client.connect();
    },
    eventSource(listener) {
      const source = new EventSource("${url}/socket/sse?topic=news");
      source.addEventListener("m", ({ data }) => listener(JSON.parse(data).payload));
    },
  };
  window.last = {};
  window.start = (names) => names.forEach((name) => kinds[name](({ n }) => (last[name] = n)));
`;
const stayAway = ["phoenix", "resume", "supabase", "supabaseWithWorker"];
const comeBack = ["phoenix17", "remediedPhoenix", "remediedResume", "remediedSupabase", "skeinClient", "eventSource"];

const config = `
supabase: true
sse: true
api_keys: []
namespaces: [{topics: "*", join: open, push: relay, history: {size: 100}}]`;
const fleet = new Fleet({ routers: 1, edges: 2, http: true, config });
const browser = new DevTools([process.env.CHROMIUM ?? "/usr/bin/chromium", "--headless"]);
const [site] = await addresses(1);
let balancer, server;

before(async () => {
  await fleet.start();
  balancer = await haproxyOfDemo(fleet.edges);
  await fleet.edges[1].stop();

  const stdin = { contents: script(balancer.url), resolveDir: import.meta.dirname };
  const [{ text }] = buildSync({ stdin, bundle: true, write: false }).outputFiles;
  server = createServer((request, response) => {
    response.end(request.url === "/page.js" ? text : '<!doctype html><script src="/page.js" charset="utf-8"></script>');
  });
  await once(server.listen(...site.split(":").reverse()), "listening");
});
after(async () => {
  await browser.stop();
  await balancer?.stop();
  await fleet.stop();
  server?.close().closeAllConnections();
});

let published = 0;

/** receivers publishes until the wanted clients have received a new message, and returns all that have. */
async function receivers(tab, wanted) {
  const first = published + 1;
  return eventually(`${wanted} receive a message`, async () => {
    const payload = { n: ++published };
    for (const topic of ["news", "realtime:news"]) {
      const body = JSON.stringify({ topic, event: "m", payload });
      await fetch(`http://${fleet.routers[0].http}/v1/publish`, { method: "POST", body });
    }
    await new Promise((resolve) => setTimeout(resolve, 500));

    const last = await tab.run(() => window.last);
    const names = Object.keys(last).filter((name) => last[name] >= first);
    return wanted.every((name) => names.includes(name)) && new Set(names);
  });
}

/** hiddenTab starts clients in a tab, and covers it with another one. */
async function hiddenTab(t, names) {
  const tab = await browser.open({ url: `http://${site}/` });
  t.after(() => tab.close());
  await eventually("the page", () => tab.run(() => Boolean(window.start)));
  await tab.run((kinds) => window.start(kinds), names);
  await receivers(tab, names);

  const cover = await browser.open({ url: "about:blank" });
  await eventually("the tab is hidden", () => tab.run(() => document.hidden));
  return { tab, cover };
}

test("after a restart of its edge, a hidden tab is online only with the remedies", async (t) => {
  const { tab, cover } = await hiddenTab(t, [...stayAway, ...comeBack]);

  await fleet.edges[0].restart();
  await receivers(tab, comeBack);
  assert.deepEqual(await receivers(tab, comeBack), new Set(comeBack));

  await cover.close();
  await receivers(tab, [...stayAway, ...comeBack]);
});

test("a rebalance moves apps with Skein's package instead of older hidden tabs", async (t) => {
  const { tab } = await hiddenTab(t, stayAway);
  const apps = Array.from({ length: 12 }, () => new SkeinClient(`${balancer.url}/socket`, { transport: WebSocket }));
  t.after(() => apps.forEach((app) => app.close()));
  for (const app of apps) app.connect();

  const rebalance = (...args) => run("skein", ["rebalance", ...args, "--presence", fleet.presence[0].grpc]);
  async function clientsOf(edge) {
    await new Promise((resolve) => setTimeout(resolve, 1000));
    const { plan } = JSON.parse(await rebalance("status", "--output", "json"));
    return plan?.edges.find((each) => each.edge === edge.id)?.connections;
  }
  await eventually("all clients are counted", async () => (await clientsOf(fleet.edges[0])) === 16);

  await fleet.edges[1].start();
  await eventually("the new edge is counted", async () => (await clientsOf(fleet.edges[1])) === 0);
  await rebalance("apply");
  await eventually("the new edge fills", async () => (await clientsOf(fleet.edges[1])) >= 6, 180_000);

  await receivers(tab, stayAway);
});
