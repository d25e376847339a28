// The pages of topics and users, and the search, with real processes. The last tests kill routers.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { Browser, checkScreens } from "../lib/browser.mjs";
import { Client, versions } from "../lib/client.mjs";
import { Fleet, run } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually } from "../lib/wait.mjs";

const key = `${scratch("key")}/token.key`;
await run("skein", ["keys", "token", "--out", key]);
const open = { join: "open", push: "relay" };
const fleet = new Fleet({
  dashboard: true,
  edge: ["--drain-delay", "1h"], // A drain of a few clients could otherwise end between two samples of the overview.
  config: JSON.stringify({
    connect: "open", token_secrets: key, high_cpu: 0, high_memory: 0, min_moves: 1000,
    events_grace: "7s", // has no effect, so the fleet has a notice
    namespaces: [{ topics: "presence:*", ...open, presence: { key: "params.user_id" } }, { topics: "room:*", ...open }],
  }),
});
const browser = new Browser();
const clients = [];

before(() => Promise.all([fleet.start(), browser.startWithoutWindows()]));
afterEach(async () => {
  clients.splice(0).forEach((client) => client.close());
  await browser.closeTabs();
});
after(async () => {
  await browser.stop();
  await Promise.all([...fleet.edges, ...fleet.presence, ...fleet.routers].map((one) => one.stop("SIGKILL")));
});

const visit = (path = "") => browser.page(`http://${fleet.presence[0].dashboard}/dashboard/#/${path}`);
const detail = (page, text) => page.locator(".detail", { hasText: text }).waitFor();
const range = (length) => Array.from({ length }, (_, i) => i);

function connect(params = {}) {
  clients.push(new Client(versions["1.8.16"], fleet.edges[clients.length % 2].socket, { params }));
  return clients.at(-1);
}

async function search(page, text) {
  await page.locator('#live[data-state="live"]').waitFor();
  await page.getByRole("combobox").fill(text);
}

async function confirm(page, result) {
  await page.locator("dialog button[type=submit]").click();
  await page.locator("dialog [role=status]", { hasText: result }).waitFor();
  await page.keyboard.press("Escape");
}

test("a user of the demo leads to its connection, and the topic lists it too", async () => {
  const demo = await browser.tab(fleet.edges[0].url);
  await demo.page.locator("#edge", { hasText: "edge-a" }).waitFor();
  await connect().join("presence:lobby", [], { user_id: "other" });
  const page = await visit("topic/presence:lobby");
  await page.locator(".connections .head", { hasText: "2 connections" }).waitFor();
  await page.locator("aside", { hasText: "2 users" }).waitFor();
  await checkScreens(page, "topic-connections");

  await page.locator("aside a").filter({ hasNotText: /^other$/ }).click();
  await detail(page, "1 connection, on edge-a.");
  await page.getByRole("link", { name: "room:lobby" }).waitFor();
  await checkScreens(page, "presence-key");
  await page.getByRole("button", { name: "Disconnect…" }).first().click();
  await confirm(page, "Closed 1 connection.");
});

test("a user has all of its connections, and a client with the same presence key is marked", async () => {
  const token = (await run("skein", ["token", "make", "--sub", "ada", "--key", key])).trim();
  await Promise.all(range(25).map(() => connect({ token }).join("room:many")));
  const page = await visit("user/ada");
  await detail(page, "25 connections, on edge-a, edge-b.");
  assert.equal(await page.locator("[data-connection]").count(), 25);

  await connect().join("presence:claimed", [], { user_id: "ada" });
  await detail(page, "26 connections");
  assert.equal(await page.getByText("(presence key)").count(), 1);
  await page.getByRole("button", { name: "Disconnect the verified user…" }).click();
  await page.locator("dialog", { hasText: "This closes 25 connections." }).waitFor();
});

test("a topic has pages of users and connections, and its search finds the last user", async () => {
  await Promise.all(range(104).map((i) => connect().join("presence:big", [], { user_id: `user-${100 + i}` })));
  const page = await visit("topic/presence:big");
  await page.getByText("100 of 104 shown.").waitFor();
  await page.getByText("10 of 104 shown.").waitFor();
  const first = await page.locator(".connections tbody a").first().textContent();
  await page.locator(".connections").getByRole("button", { name: "Next" }).click();
  await page.getByRole("link", { name: first, exact: true }).waitFor({ state: "detached" });

  await page.locator("aside").getByRole("button", { name: "Next" }).click();
  await page.locator("aside").getByText("4 of 104 shown.").waitFor();
  await page.getByLabel("Find a user in this topic").fill("ER-203");
  await eventually("one user", async () => (await page.locator("aside a").allTextContents()).join() === "user-203");
  await page.getByLabel("Find a user in this topic").fill("nobody");
  await page.getByText("No user matches.").waitFor();
});

test("the search opens a pasted connection id, and says that more topics match", async () => {
  const client = connect();
  await Promise.all(range(11).map((i) => client.join(`room:found-${i}`)));
  const router = fleet.routers[0].grpc;
  const list = await run("skein", ["conns", "--topic", "room:found-0", "-o", "json", "--router", router]);
  const page = await visit();
  await search(page, "room:found");
  await page.getByText("More topics match").waitFor();

  await search(page, JSON.parse(list).connections[0].connection);
  await page.keyboard.press("Enter");
  await detail(page, "1 connection, on edge-a.");
});

test("an address with a bare percent sign opens its topic, and the skip link keeps it", async () => {
  const page = await visit("topic/100%");
  await page.locator("h1", { hasText: "100%" }).waitFor();
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await page.locator("main:focus").waitFor();
  assert.equal(new URL(page.url()).hash, "#/topic/100%");
});

test("the preview of a publish rejects what the action would", async () => {
  const page = await visit("topic/room:checked");
  await page.getByRole("button", { name: "Publish…" }).click();
  for (const payload of ["{broken", "null", "[]"]) {
    await page.getByLabel("Payload").fill("{}");
    await page.locator("dialog button[type=submit]:enabled").waitFor();
    await page.getByLabel("Payload").fill(payload);
    await page.getByRole("alert").filter({ hasText: "The payload must be a JSON object" }).waitFor();
    assert.equal(await page.locator("dialog button[type=submit]").count(), 0);
  }
});

test("a notice is a sentence that hides no drain, and a draining edge offers only its undo", async () => {
  const page = await visit();
  await page.locator("h1", { hasText: /^The settings of events-\S+ need attention$/ }).waitFor();
  await Promise.all(range(20).map(() => connect().connected()));
  await page.locator('tr[data-key="edge-b"]').getByRole("button", { name: "Drain…" }).click();
  const drains = page.locator("h1", { hasText: "Edge edge-b drains" }).waitFor();
  await confirm(page, "edge-b drains.");
  await drains;

  await page.locator('[data-process="edge-b"]').click();
  const buttons = await page.locator("dialog button").allTextContents();
  assert.deepEqual(buttons, ["Log level…", "Undo the drain…", "Close"]);
  await page.getByRole("button", { name: "Undo the drain…" }).click();
  await confirm(page, "accepts clients again");
});

test("a quiet topic's page follows the loss of all routers, their return, and the end of its channels", async () => {
  await connect().join("room:quiet");
  const [page, overview] = [await visit("topic/room:quiet"), await visit()];
  await detail(page, "1 edge has clients");
  await overview.locator(".routers tbody tr").nth(2).waitFor();

  await Promise.all(fleet.routers.map((router) => router.stop("SIGKILL")));
  await page.getByText("No messages arrive at the moment.").waitFor();
  await page.locator(".connections .unknown").waitFor();
  await overview.locator("h1", { hasText: /^No router runs, and no message is delivered$/ }).waitFor();
  await overview.locator(".topics", { hasText: "– No router runs." }).waitFor();
  await checkScreens(overview, "no-router");
  await checkScreens(page, "topic-no-router");
  assert.doesNotMatch(await overview.locator("main").textContent(), /different views|remaining routers took/);

  for (const router of fleet.routers) router.launch();
  await overview.locator("h1", { hasText: "No router runs" }).waitFor({ state: "detached" });
  await page.getByText("This list was interrupted until").waitFor();
  await page.locator(".connections .head", { hasText: "1 connection" }).waitFor();
  await eventually("the page has no error", async () => (await page.locator("main .bad").count()) === 0);

  await page.getByRole("button", { name: "End all channels…" }).click();
  await page.fill("#confirm", "room:quiet");
  await confirm(page, "Closed 1 channel.");
  await detail(page, "0 edges have clients");
  await page.locator(".connections .head", { hasText: "0 connections" }).waitFor();
});
