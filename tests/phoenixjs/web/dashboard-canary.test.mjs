// An operator watches and steers canaries in the dashboard. Each test continues where the last one has ended.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import path from "node:path";
import { after, before, test } from "node:test";
import { Browser, checkScreens } from "../lib/browser.mjs";
import { Client, versions } from "../lib/client.mjs";
import { binaries, Fleet, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { scratch } from "../lib/scratch.mjs";
import { Weights } from "../lib/swarm.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({
  routers: 2, dashboard: true,
  config: JSON.stringify({
    namespaces: [{ topics: "room:*", join: "open", push: "relay" }],
    group: "blue", high_cpu: 0, high_memory: 0, weight_wait: "3s", move_spread: "1s", drain_cooldown: "1s",
    failure_timeout: "15s", // so that a busy machine loses no process
  }),
});
const browser = new Browser();
const weights = new Weights(fleet);
let backToBlue = 0; // so many of the next connections reach blue, as its small weight allows
const balancer = new Proxy(() => [(backToBlue-- > 0 ? fleet.edges[0] : weights.next()).host], { webSockets: true });
const clients = [];
let page;

before(async () => {
  await Promise.all([fleet.start(), browser.startWithoutWindows(), balancer.start()]);
  for (let i = 0; i < 60; i++) {
    const retries = { reconnectAfterMs: () => 500, rejoinAfterMs: () => 500 };
    clients.push(new Client(versions["1.8.16"], balancer.socket, retries));
    await clients[i].join("room:all");
  }
  page = await browser.page(`http://${fleet.presence[0].dashboard}/dashboard/`);
});
after(async () => {
  weights.stop();
  for (const client of clients) client.close();
  await balancer.stop();
  await browser.stop();
  await fleet.stop();
});

const presence = () => ["--presence", fleet.presence[0].grpc, "--router", fleet.routers[0].grpc];
const shows = (selector, text) => page.locator(selector, { hasText: text }).first().waitFor();
const buttons = () => page.locator("main button[data-act*=rollout]").allTextContents();

async function addGreen(...flags) {
  const { id } = await fleet.addEdge("--group", "green", ...flags);
  await shows(`tr[data-key="${id}"] .group`, "green");
}

function startCanary(t, ...flags) {
  const args = ["rollout", "--from", "blue", "--to", "green", "--canary", "20", ...flags, ...presence()];
  const command = spawn(path.join(binaries, "skein"), args, { stdio: ["ignore", "ignore", "inherit"] });
  t.after(() => command.kill("SIGKILL"));
  return { command, exit: once(command, "exit").then(([status]) => status) };
}

// The first paragraph of the section is the summary.
async function agreesWithTheCommandLine() {
  await eventually("skein rollout status has the same summary", async () => {
    const summary = await page.locator(".rollout > p").first().textContent();
    return (await run("skein", ["rollout", "status", ...presence()])).replace(/\s+/g, " ").includes(summary);
  });
}

async function click(button, result) {
  await page.getByRole("button", { name: `${button}…` }).first().click();
  await confirm(button, result);
}

async function confirm(button, result) {
  await page.locator("dialog").getByRole("button", { name: button, exact: true }).click();
  await shows("dialog", result);
  await page.keyboard.press("Escape");
}

test("a canary of a green that rejects everybody cannot be resumed, and is shown as failed", async (t) => {
  const key = `${scratch("key")}/token.key`;
  await run("skein", ["keys", "token", "--out", key]);
  await addGreen("--connect", "token", "--token-secrets", key);
  await page.getByRole("button", { name: "Start a rollout…" }).click();
  await shows("dialog", "skein rollout --from blue --to green --canary 20");

  const { command, exit } = startCanary(t);
  await shows(".rollout h2", "Canary of 20 clients from blue to green: running");
  command.kill("SIGSTOP"); // so that no verdict comes
  await confirm("Start the rollout", "No rollout can start now."); // the dialog is older than the canary
  assert.deepEqual(await buttons(), ["Abort, and go back to blue…"]);
  assert.doesNotMatch(await page.locator("main").textContent(), /paused/);
  command.kill("SIGCONT");

  assert.equal(await exit, 1);
  await shows(".rollout h2", "Canary from blue to green: failed");
  await shows(".rollout", "Group blue gets the new clients.");
  await shows(".rollout .ends", "60 on blue");
  await agreesWithTheCommandLine();
  await eventually("nothing is left to pause", async () => (await buttons()).join() === "Start a rollout…");
  await shows(".problems", "reject many clients");
  assert.equal(await page.locator("h1").textContent(), "The canary in group green has failed");
  await checkScreens(page, "canary-failed");

  await page.getByRole("button", { name: "Compare the options…" }).click();
  await shows("dialog", "green differs from blue in these options:");
  const differences = ["connect: token instead of open", "token_secrets: (secret) instead of unset"];
  assert.deepEqual(await page.locator("dialog li").allTextContents(), differences);
  await checkScreens(page, "canary-options");
  await page.keyboard.press("Escape");

  await page.getByRole("button", { name: "Start a rollout…" }).click();
  await shows("dialog dd", "has failed");
  assert.ok(await page.locator("dialog button[type=submit]").isDisabled());
  await checkScreens(page, "canary-failed-start");
  await page.keyboard.press("Escape");
});

test("a canary that passes says so, and its buttons move the other clients, and then all of them back", async (t) => {
  await fleet.edges.pop().stop();
  await addGreen();
  const { exit } = startCanary(t);
  await shows(".rollout", /running.*Group green gets the new clients/);
  await checkScreens(page, "canary-running");

  assert.equal(await exit, 0);
  await shows(".rollout h2", /: passed$/);
  await agreesWithTheCommandLine();
  assert.deepEqual(await buttons(), ["Move all other clients to green…", "Abort, and go back to blue…"]);
  assert.doesNotMatch(await page.locator("main").textContent(), /green gets no clients/);
  await shows(".edges thead", "No targets for blue and green until the rollout continues");
  assert.deepEqual([...new Set(await page.locator(".edges td.number.medium").allTextContents())], ["–"]);
  assert.equal(await page.locator("svg .target:is(line), .forecast, .thread").count(), 0);
  assert.doesNotMatch(await page.locator("main").textContent(), /should have|target: /);
  await checkScreens(page, "canary-passed");

  await page.getByRole("button", { name: "Compare the options…" }).click();
  await shows("dialog", "green has the same options as blue.");
  await page.keyboard.press("Escape");

  // The balancer reads the weights with a delay, so a moved client can have returned to blue.
  const onBlue = parseInt(await page.locator(".rollout .ends span").first().textContent());
  assert.ok(onBlue >= 40 && onBlue < 60, `${onBlue} clients are on blue`);
  await page.getByRole("button", { name: "Move all other clients to green…" }).click();
  await shows("dialog", `${onBlue} clients move from blue to green`);
  await checkScreens(page, "canary-continue");
  await confirm("Move all other clients to green", "All other clients move");
  await shows(".rollout .ends", "60 on green");
  await shows(".edges thead", "Clients that each edge should have");
  await shows(".rollout", /no verdict.*Group green gets the new clients/);
  assert.deepEqual(await buttons(), ["Abort, and go back to blue…"]);
  await checkScreens(page, "canary-complete");

  await page.getByRole("button", { name: "Abort, and go back to blue…" }).click();
  await shows("dialog", "60 clients move from green to blue");
  await confirm("Abort, and go back to blue", "The clients move back");
  await shows(".rollout .ends", "60 on blue");
  await shows(".rollout h2", /: aborted$/);
  await agreesWithTheCommandLine();
  await checkScreens(page, "canary-aborted");
});

test("a canary whose moves are paused names the pause", async (t) => {
  const { exit } = startCanary(t, "--rate", "1");
  await shows(".rollout h2", /: running$/);
  await click("Pause rebalancing", "Rebalancing is paused.");

  assert.equal(await exit, 1);
  await shows(".rollout", "because an operator has paused rebalancing");
  assert.doesNotMatch(await page.locator(".rollout").textContent(), /Hidden tabs|load balancer/);
  await shows(".rollout .ends", "60 on blue");
  await agreesWithTheCommandLine();
  await click("Resume rebalancing", "Rebalancing continues.");
});

test("while rebalancing is paused, the page says why no client moves, and an abort still moves them back", async () => {
  const clientsOnGreen = async () => parseInt(await page.locator(".rollout .ends span").last().textContent());
  await run("skein", ["rollout", "--from", "blue", "--to", "green", "--rate", "2", "--detach", ...presence()]);
  await eventually("some clients have moved", async () => (await clientsOnGreen()) >= 4);
  await click("Pause rebalancing", "Rebalancing is paused.");

  const obstacle = "The clients stay in blue for now, because rebalancing is paused.";
  await shows(".rollout", obstacle);
  await agreesWithTheCommandLine();
  assert.doesNotMatch(await page.locator(".rollout .ends").textContent(), /left/);

  await click("Pause the rollout", "The rollout is paused.");
  await page.getByRole("button", { name: "Move all other clients to green…" }).click();
  await shows("dialog", obstacle);
  await confirm("Move all other clients to green", `The change is stored. ${obstacle}`);

  await click("Abort, and go back to blue", "The clients move back");
  await shows(".rollout .ends", "60 on blue");
  await click("Resume rebalancing", "Rebalancing continues.");
});

test("without a collector, tracing a topic gives the warning of the command line, also for 1.5 minutes", async () => {
  await page.evaluate(() => (location.hash = "#/topic/room:all"));
  await page.getByRole("button", { name: "Trace…" }).click();
  await page.getByLabel("Minutes").fill("1.5");
  await shows("dialog", "--for 1m30s");
  await page.getByRole("button", { name: "Start tracing" }).click();

  const output = await run("skein", ["trace", "room:all", ...presence()]);
  const warning = output.split("\n").find((line) => line.startsWith("Without a collector"));
  assert.equal(await page.locator("dialog [role=status]").textContent(), warning);
  await page.keyboard.press("Escape");
  await page.evaluate(() => (location.hash = "#/"));
});

test("clients that move twice do not make the page count more moved clients than there are", async () => {
  await page.evaluate(() => {
    globalThis.progress = [];
    const sentence = /(\d+) of (\d+) clients have moved/g;
    const note = () => globalThis.progress.push(...document.body.innerHTML.matchAll(sentence));
    new MutationObserver(note).observe(document.body, { subtree: true, characterData: true, childList: true });
  });

  backToBlue = 3;
  await run("skein", ["rollout", "--from", "blue", "--to", "green", ...presence()]);
  await shows(".rollout h2", /: passed$/);
  assert.match(await run("skein", ["rebalance", "history", ...presence()]), /\b63\b/);
  const progress = await page.evaluate(() => globalThis.progress.map((match) => [...match]));
  assert.deepEqual(progress.filter(([, moved, all]) => Number(moved) > Number(all)), []);
});

test("when the only green edge dies after a rollout, blue stands in, and nobody blames the load balancer", async () => {
  await run("skein", ["rollout", "--from", "blue", "--to", "green", "--detach", ...presence()]);
  await shows(".rollout .ends", "60 on green");
  await page.evaluate(() => {
    globalThis.blamed = false;
    const note = () => (globalThis.blamed ||= /ignore the weights/i.test(document.body.textContent));
    new MutationObserver(note).observe(document.body, { subtree: true, characterData: true, childList: true });
  });
  await fleet.edges.pop().stop("SIGKILL");

  const standIn = "No edge of green is ready, so blue gets the new clients for now.";
  await shows(".rollout", standIn);
  await shows(".rollout", "The clients stay in blue for now, because no edge of green is ready.");
  assert.doesNotMatch(await page.locator(".rollout").textContent(), /running|s left/);

  // The command line counts the edge until its last report has expired.
  const status = () => run("skein", ["rollout", "status", ...presence()]);
  await eventually("skein rollout status says the same", async () => (await status()).includes(standIn));
  assert.doesNotMatch(await run("skein", ["rebalance", "status", ...presence()]), /ignore the weights/);
  assert.equal(await page.evaluate(() => globalThis.blamed), false);
});

test("an edge that has become ready is no longer listed as not ready", async () => {
  await Promise.all(fleet.routers.map((router) => router.stop("SIGKILL")));
  await shows(".problems", "edge edge-a is not ready");
  await Promise.all(fleet.routers.map((router) => router.start()));

  const { problems } = await eventually("the table shows the edge as ready", () => page.evaluate(() => {
    const isReady = !document.querySelector('.edges tr[data-key="edge-a"]').textContent.includes("starting");
    return isReady && { problems: document.querySelector(".problems")?.textContent ?? "" };
  }));
  assert.doesNotMatch(problems, /edge-a is not ready/);
});
