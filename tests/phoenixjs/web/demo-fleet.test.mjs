// The fleet of the README without a container engine: processes with the namespaces and the gossip key of
// deploy/compose, behind HAProxy with the supplied file.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import path from "node:path";
import { after, before, test } from "node:test";
import { haproxyOfDemo } from "../lib/balancers.mjs";
import { Browser } from "../lib/browser.mjs";
import { Client, versions } from "../lib/client.mjs";
import { calm, chat, dashboard, loud } from "./demo-visit.mjs";
import { addresses, binaries, Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const read = (file) => readFileSync(new URL(`../../../deploy/compose/${file}`, import.meta.url), "utf8");
const namespaces = (file) => read(file).match(/- \{topics: .*\}/g);

// One server is the collector, and stands in for the backend.
const [address] = await addresses(1);
let spans = "";
const server = createServer(async (request, response) => {
  for await (const part of request) if (request.url === "/v1/traces") spans += part;
  response.end(request.url === "/join" ? '{"rejection": {"reason": "from the backend"}}' : "");
});
const rules = namespaces("compose.yaml").join("\n").replace("dns:///chat:50051", `http://${address}`);
// The ratio 0 would turn tracing off for the demo too.
const tracing = ["--otlp-endpoint", `http://${address}/v1/traces`, "--trace-ratio", "1e-12"];
const config = `${read("secrets/fleet.yaml")}\nnamespaces:\n${rules}\n`;
const fleet = new Fleet({ routers: 2, edges: 3, config, edge: tracing, member: tracing });
const browser = new Browser();
let balancer;

before(async () => {
  process.env.OTEL_BSP_SCHEDULE_DELAY = "100";
  await once(server.listen(...address.split(":").reverse()), "listening");
  await Promise.all([fleet.start(), browser.startWithoutWindows()]);
  balancer = await haproxyOfDemo(fleet.edges);
});
after(async () => {
  await browser.stop();
  await balancer?.stop();
  await fleet.stop();
  server.close().closeAllConnections();
});

test("tabs chat across edges, and only their messages are traced", async (t) => {
  const client = new Client(versions["1.8.16"], fleet.edges[0].socket);
  t.after(() => client.close());
  await (await client.join("verify:1")).push("untraced", {});
  await assert.rejects(client.join("room:lobby"), (error) => /from the backend/.test(error + JSON.stringify(error)));

  await chat(browser, [balancer.url, balancer.url, balancer.url]);
  const wanted = ["demo:lobby", "edge publish", "router fan-out", "edge deliver"];
  await eventually("the collector has the spans", () => wanted.every((text) => spans.includes(text)));
  assert.ok(!spans.includes("verify:1") && !spans.includes("room:lobby"));
  assert.deepEqual(browser.complaints, []);
  await browser.closeTabs();
});

test("a tab that an earlier server has opened follows the topics of the fleet", async () => {
  const [old, fresh] = [await browser.tab(balancer.url), await browser.tab(balancer.url)];
  await old.page.addInitScript(`
    document.addEventListener("readystatechange", () => (document.body.dataset.rooms = "room:"), { once: true })`);
  const sent = [];
  old.page.on("websocket", (socket) => socket.on("framesent", ({ payload }) => sent.push(payload)));
  await old.page.reload();

  const joins = (topic) => sent.some((frame) => frame.includes(`"${topic}","phx_join"`));
  await eventually("the tab has tried both topics", () => joins("room:lobby") && joins("demo:lobby"));
  await old.say("still here");
  await fresh.hears("still here");
  assert.ok(await old.page.locator("#notice").isHidden());
  await browser.closeTabs();
});

for (const [name, changes, headline] of [
  ["on loopback", {}, calm],
  ["with a published port", { SKEIN_PUBLISH: "4000" }, loud],
  ["with a published dashboard", { SKEIN_PUBLISH_DASHBOARD: "0.0.0.0:6002" }, loud],
  ["behind a proxy", { SKEIN_TRUSTED_PROXIES: "10.0.0.1" }, loud],
  ["outside Compose", { SKEIN_PUBLISH: "", SKEIN_PUBLISH_DASHBOARD: "" }, loud],
]) {
  test(`the example key ${name}`, async (t) => {
    const [listen] = await addresses(1);
    const args = ["dashboard", "--no-login", "--no-browser", "--listen", listen];
    args.push("--router", fleet.routers[0].grpc, "--presence", fleet.presence[0].grpc);
    const env = { SKEIN_PUBLISH: "127.0.0.1:4000", SKEIN_PUBLISH_DASHBOARD: "127.0.0.1:6002", ...changes };
    const child = spawn(path.join(binaries, "skein"), args, { env, stdio: "ignore" });
    t.after(() => browser.closeTabs().then(() => child.kill()));
    await eventually("the dashboard listens", () => fetch(`http://${listen}`).catch(() => null));
    await dashboard(browser, `http://${listen}`, headline);
  });
}
