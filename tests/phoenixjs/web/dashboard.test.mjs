// The dashboard of a fleet of real processes. The tests use one fleet, and the last ones break it.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import path from "node:path";
import { after, afterEach, before, test } from "node:test";
import WebSocket from "ws";
import { Browser, checkScreens, checkTabOrder } from "../lib/browser.mjs";
import { Client, versions } from "../lib/client.mjs";
import { binaries, Fleet, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { scratch } from "../lib/scratch.mjs";
import { Weights } from "../lib/swarm.mjs";
import { eventually } from "../lib/wait.mjs";

const keys = { mira: ["admin"], otto: ["inspect"] }; // the names are also the secrets
const folder = scratch("certs");
await run("skein", ["keys", "certs", "fleet", "--san", "skein.internal", "--dir", folder]);
await run("skein", ["keys", "token", "--out", `${folder}/token.key`]);
const tls = { tls_cert: `${folder}/fleet.crt`, tls_key: `${folder}/fleet.key`, tls_ca: `${folder}/ca.crt`, tls_server_name: "skein.internal" };
for (const [name, value] of Object.entries(tls)) process.env[`SKEIN_${name.toUpperCase()}`] = value; // also for commands

const fleet = new Fleet({
  presence: 2,
  dashboard: true,
  config: JSON.stringify({
    namespaces: [{ topics: "presence:*", join: "open", push: "relay", presence: { key: "params.user_id" } }, { topics: "room:*", join: "open", push: "relay" }],
    connect: "open",
    token_secrets: `${folder}/token.key`,
    api_keys: Object.entries(keys).map(([name, scopes]) => ({ name, scopes, sha256: createHash("sha256").update(name).digest("hex") })),
    min_moves: 5, group: "blue", high_cpu: 0, high_memory: 0, weight_wait: "3s", move_spread: "1s", drain_cooldown: "1s",
  }),
});
const browser = new Browser();
const topic = "presence:garden";
const members = [];
let publishing;

const weights = new Weights(fleet);
const balancer = new Proxy(() => [weights.next().host], { webSockets: true });

before(async () => {
  await fleet.start();
  await browser.startWithoutWindows();
  await balancer.start();
  for (let i = 0; i < 40; i++) {
    const client = new Client(versions["1.8.16"], balancer.socket, { reconnectAfterMs: () => 50, rejoinAfterMs: () => 50 });
    members.push(await client.join(topic, ["say"], { user_id: `user-${i}` }));
  }
  // The delivery of these messages is measured.
  publishing = setInterval(() => void members[Date.now() % members.length].push("say", { text: "hello" }).catch(() => {}), 50);
});
afterEach(() => browser.closeTabs());
after(async () => {
  clearInterval(publishing);
  weights.stop();
  for (const { channel } of members) channel.socket.disconnect();
  await balancer.stop();
  await browser.stop();
  await fleet.stop();
});

const address = (instance = 0) => `http://${fleet.presence[instance].dashboard}/dashboard/`;
const headline = (page, text) => page.locator("h1", { hasText: text }).waitFor();
const edge = (page, id) => page.locator(`tr[data-key="${id}"]`);
const skein = (...args) => run("skein", [...args, "--router", fleet.routers[0].grpc, "--presence", fleet.presence[0].grpc]);

async function open(user = "mira", instance = 0) {
  const page = await browser.page(address(instance));
  await page.getByLabel("API key").fill(user);
  await page.keyboard.press("Enter");
  await page.locator(".edges tbody tr").first().waitFor();
  return page;
}

/** act presses a button, waits for the equivalent command, confirms, and waits for the result. */
async function act(page, button, command, result) {
  await page.getByRole("button", { name: button }).first().click();
  await page.locator("dialog .command", { hasText: command }).waitFor();
  await page.locator("dialog button[type=submit]").click();
  await page.locator("dialog [role=status]", { hasText: result }).waitFor();
  await page.keyboard.press("Escape");
}

test("a healthy fleet is well, and the page counts all clients", async () => {
  const page = await open();
  await headline(page, "All is well");
  await page.locator(".detail", { hasText: "40 clients" }).waitFor();
  const counts = await page.locator(".edges td.clients").allTextContents();
  assert.equal(counts.map(Number).reduce((a, b) => a + b), 40);
  await page.getByRole("button", { name: "Rebalance now…" }).waitFor();
  await checkScreens(page, "fleet");
  await checkTabOrder(page);
  assert.deepEqual(browser.complaints.filter((text) => !/401/.test(text)), []); // before the login
});

test("the chart of messages shows 40 deliveries for each publish", async () => {
  const page = await open();
  await eventually("the rates are those of the clients", async () => {
    const texts = await page.locator(".key.messages li b").allTextContents();
    const [delivered, published] = texts.map((text) => Number(text.replace(",", "")));
    return published <= 21 && Math.abs(delivered / published - 40) < 3; // a slow machine publishes less than 20
  });
});

test("the search finds a topic, and its page shows the owner and new messages", async () => {
  const page = await open();
  await page.keyboard.press("/");
  await page.keyboard.type("presence:gar");
  await page.locator("#found", { hasText: topic }).waitFor();
  await page.keyboard.press("Enter");
  await page.locator("h1", { hasText: topic }).waitFor();
  const { owner } = JSON.parse(await skein("topic", topic, "--output", "json"));
  await page.locator(".detail", { hasText: `Router ${owner} orders its messages.` }).waitFor();
  await page.locator(".payload").first().waitFor(); // the live tail has started
  const evil = `<img src=x onerror="alert(1)">`;
  await skein("publish", topic, "note", JSON.stringify({ text: evil }));
  await page.locator(".payload", { hasText: "<img src=x" }).waitFor();
  assert.equal(await page.locator("img").count(), 0);
  await checkScreens(page, "topic");
});

test("the pages of a topic and of a connection publish and disconnect", async (t) => {
  const client = new Client(versions["1.8.16"], fleet.edges[0].socket);
  t.after(() => client.close());
  const { channel } = await client.join("room:alone");
  let received = false;
  channel.on("message", () => (received = true));
  const page = await open();
  await page.goto(`${address()}#/topic/room:alone`);
  await act(page, "Publish…", "skein publish room:alone message", "Published");
  await eventually("the client receives the message", () => received);
  const { connections: [{ connection }] } = JSON.parse(await skein("conns", "--topic", "room:alone", "-o", "json"));
  await page.goto(`${address()}#/user/conn:${connection}`);
  await page.getByRole("link", { name: "room:alone" }).waitFor();
  await checkScreens(page, "connection");
  await act(page, "Disconnect…", `skein kick --connection ${connection}`, "Closed 1 connection");
  await eventually("the client reconnects", () => client.opens === 2 && channel.state === "joined");
});

test("the search finds a user first, and the page shows why the user gets no messages", async (t) => {
  const token = (await run("skein", ["token", "make", "--sub", "ada", "--key", `${folder}/token.key`])).trim();
  const client = new Client(versions["1.8.16"], fleet.edges[0].socket, { params: { token } });
  t.after(() => client.close());
  await client.join("room:plans");
  await new Promise((resolve) => client.socket.channel("rooms:typo").join().receive("error", resolve));
  await skein("kick", "--user", "ada", "--topic", "room:*", "--reason", "<b>removed</b> from the room");
  const page = await open();
  await page.keyboard.press("/");
  await page.keyboard.type("ada");
  await page.keyboard.press("Enter");
  await page.locator(".detail", { hasText: "1 connection" }).waitFor();
  const row = (text) => page.locator(".endings tr", { hasText: text }).waitFor();
  await row(/Join rejected rooms:typo.*unmatched topic/);
  await row(/Channel ended room:plans.*<b>removed<\/b> from the room/);
  await checkScreens(page, "user");
  client.close();
  await page.locator(".detail", { hasText: "Not connected" }).waitFor();
  await row("Socket closed");
});

test("the page pauses the rebalancing, and changes a log level", async () => {
  const page = await open();
  await act(page, "Pause rebalancing…", "skein rebalance pause", "paused");
  await page.getByText("Rebalancing is paused by mira").first().waitFor();
  await act(page, "Resume rebalancing…", "skein rebalance resume", "continues");
  await page.locator('[data-process="router-1"]').click();
  await act(page, "Log level…", "skein log-level router-1 debug", "debug");
  assert.equal(JSON.parse(await skein("log-level", "router-1", "-o", "json")).level, "debug");
});

test("a page of another origin can neither read the session nor open a socket", async () => {
  const page = await open();
  const { token } = await page.evaluate(() => fetch("/dashboard/session.json").then((response) => response.json()));
  const attack = () => page.evaluate(([base, token]) => Promise.all([
    fetch(`${base}session.json`, { credentials: "include" }).then(({ ok }) => ok, () => false),
    new Promise((resolve) => {
      const socket = new WebSocket(`${base}socket/websocket?vsn=2.0.0`, ["phoenix", `base64url.bearer.phx.${btoa(token).replaceAll("=", "")}`]);
      socket.onopen = socket.onerror = ({ type }) => resolve(type === "open");
    }),
  ]), [address(), token]);
  assert.deepEqual(await attack(), [true, true]);
  const site = createServer((_, response) => response.end()).listen(0, "127.0.0.1").unref();
  await once(site, "listening");
  await page.goto(`http://localhost:${site.address().port}`);
  assert.deepEqual(await attack(), [false, false]);
});

test("a drain shows its effect first, and is written to the audit log", async () => {
  const page = await open();
  const ask = edge(page, "edge-b").locator("button", { hasText: "Drain…" });
  await page.locator(".detail", { hasText: "40 clients" }).waitFor();
  const clients = await edge(page, "edge-b").locator("td.clients").textContent();
  for (const key of ["Enter", "Escape"]) { // Enter presses Cancel
    await ask.click();
    await page.locator("dialog", { hasText: `${clients} clients leave edge-b` }).waitFor();
    await page.keyboard.press(key);
    await page.locator("dialog").waitFor({ state: "hidden" });
  }
  assert.doesNotMatch(await readFile(fleet.presence[0].log, "utf8"), /dashboard\/drain/);
  await ask.click();
  await page.locator("dialog button[type=submit]").click();
  await page.locator("dialog", { hasText: "edge-b drains." }).waitFor();
  await page.keyboard.press("Escape");
  await eventually("the drain is in the audit log", async () => /"dashboard\/drain","by":"mira at/.test(await readFile(fleet.presence[0].log, "utf8")));
  await eventually("the edge has no clients", async () => (await edge(page, "edge-b").locator("td.clients").textContent()) === "0");
  await edge(page, "edge-b").getByText("drained").waitFor();
  await edge(page, "edge-b").locator("button", { hasText: "Undo…" }).click();
  await page.locator("dialog button[type=submit]").click();
  await page.locator("dialog", { hasText: "edge-b accepts clients again." }).waitFor();
});

test("a user with the scope inspect can change nothing", async () => {
  const page = await open("otto");
  await edge(page, "edge-a").locator("button", { hasText: "Drain…" }).click();
  await page.locator("dialog .command", { hasText: "skein drain edge-a" }).waitFor();
  assert.equal(await page.locator("dialog button[type=submit]").count(), 0);
  const { token } = await page.evaluate(() => fetch("/dashboard/session.json").then((response) => response.json()));
  const client = new Client(versions["1.8.16"], `ws://${fleet.presence[0].dashboard}/dashboard/socket`, { authToken: token });
  const member = await client.join("fleet");
  await assert.rejects(member.push("run", { action: "drain", edge: "edge-a" }), /scope admin/);
  client.close();
});

test("a new edge receives clients, and the page shows how many moved", async () => {
  const page = await open();
  await eventually("the fleet is balanced", async () => (await page.locator("h1").textContent()) === "All is well");
  // The page itself records the phases, because each one is visible for a few seconds only.
  await page.evaluate(() => {
    const record = () => (globalThis.phases += document.querySelector("#fleet-title + p").textContent);
    globalThis.phases = "";
    new MutationObserver(record).observe(document.body, { subtree: true, childList: true, characterData: true });
  });
  await fleet.addEdge();
  await eventually("the page names the gate", async () => /new weights: edge-c is \d+ below its target/.test(await page.evaluate(() => globalThis.phases)));
  await page.locator(".changes", { hasText: "Rebalancing ended" }).waitFor();
  await headline(page, "All is well");
  await eventually("the new edge has clients", async () => Number(await edge(page, "edge-c").locator("td.clients").textContent()) >= 8);
  await eventually("the page and the history have the same number of moves", async () => {
    const ended = await page.locator(".changes td", { hasText: "Rebalancing ended" }).first().textContent();
    return JSON.parse(await skein("rebalance", "history", "-o", "json")).some(({ moved }) => ended.includes(`: ${moved} client`));
  });
});

test("the page receives the same number of bytes for any number of clients", async (t) => {
  const page = await open();
  const sizes = [];
  page.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => sizes.push(String(payload).length)));
  const measure = async () => {
    await page.reload();
    await page.locator("h1").waitFor();
    sizes.length = 0;
    await eventually("the page received some overviews", () => sizes.length >= 8);
    return sizes.slice(4).sort((a, b) => a - b)[1]; // the first ones contain all fields
  };
  const few = await measure();
  const sockets = Array.from({ length: 999 }, (_, i) => new WebSocket(`${fleet.edges[i % fleet.edges.length].socket}/websocket?vsn=2.0.0`));
  await eventually("all clients are connected", () => sockets.every(({ readyState }) => readyState === WebSocket.OPEN));
  t.after(() => sockets.forEach((socket) => socket.terminate()));
  // The connects themselves can cause a problem, whose text makes some overviews longer.
  await eventually(`an overview has about ${few} bytes`, async () => (await measure()) < few + 300);
});

test("a slow edge is named until it is fast again", async () => {
  const page = await open();
  await headline(page, "All is well");
  await fleet.edges[1].throttled(async () => {
    await headline(page, "edge-b");
    const problem = page.locator(".problems tbody tr", { hasText: "edge-b" }).first();
    assert.match(await problem.locator(".since").textContent(), /^\d\d:\d\d:\d\d$/);
    await eventually("only this edge is late", async () => (await page.locator(".edges th", { hasText: "late" }).allTextContents()).join() === "edge-b late");
    await checkScreens(page, "incident");
  });
  await headline(page, "All is well");
});

test("a rollout shows its progress until the old group is empty", async () => {
  const page = await open();
  await fleet.addEdge("--group", "green");
  await act(page, "Start a rollout…", "skein rollout --from blue --to green", "has started");
  await page.locator(".rollout", { hasText: "blue is empty" }).filter({ hasText: "40 on green" }).waitFor();
  await checkScreens(page, "rollout");
});

test("a killed router is named, with a section of the runbook", async () => {
  const page = await open();
  await headline(page, "All is well");
  await fleet.routers[2].stop("SIGKILL");
  await headline(page, "router-3");
  const link = await page.locator(".problems a").first().getAttribute("href");
  const runbook = await readFile(new URL("../../../docs/runbook.md", import.meta.url), "utf8");
  const anchors = [...runbook.matchAll(/^##+ (.*)$/gm)].map(([, title]) => title.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-"));
  assert.ok(anchors.includes(link.split("#")[1]), `the runbook has no section for ${link}`);
});

test("the page says how old its data is, and the timeline survives a restart of presence", async (t) => {
  const command = spawn(path.join(binaries, "skein"), ["dashboard", "--no-browser", "--router", fleet.routers[0].grpc, "--presence", fleet.presence.map(({ grpc }) => grpc).join()]);
  t.after(() => command.kill());
  let output = "";
  command.stdout.on("data", (data) => (output += data));
  const [url] = await eventually("the command prints its URL", () => output.match(/http:\S+/));
  const page = await browser.page(url);
  await page.locator(".edges tbody tr").first().waitFor();
  await fleet.presence[0].restart(); // it receives the timeline of the other instance
  const restarted = await open("mira", 0);
  await eventually("the restarted instance has the earlier events", async () => {
    await restarted.reload();
    await restarted.locator(".edges tbody tr").first().waitFor();
    return restarted.locator(".changes", { hasText: "from group blue to group green" }).isVisible();
  });
  await Promise.all(fleet.presence.map((instance) => instance.stop()));
  await headline(page, "No new data for");
  await Promise.all(fleet.presence.map((instance) => instance.start()));
  await page.locator('#live[data-state="live"]').waitFor();
});
