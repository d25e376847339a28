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
const balancer = new Proxy(() => [weights.next().host], { webSockets: true });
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

function startCanary(t) {
  const args = ["rollout", "--from", "blue", "--to", "green", "--canary", "20", ...presence()];
  const command = spawn(path.join(binaries, "skein"), args, { stdio: ["ignore", "ignore", "inherit"] });
  t.after(() => command.kill("SIGKILL"));
  return { command, exit: once(command, "exit").then(([status]) => status) };
}

// The first paragraph of the section is the summary, followed by the group that serves.
async function agreesWithTheCommandLine() {
  await eventually("skein rollout status has the same summary", async () => {
    const [summary] = (await page.locator(".rollout > p").first().textContent()).split(" Group ");
    return (await run("skein", ["rollout", "status", ...presence()])).replace(/\s+/g, " ").includes(summary);
  });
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
  await shows("dialog", "Group green now differs from blue in these options:");
  assert.deepEqual(await page.locator("dialog li").allTextContents(), ["connect", "token_secrets"]);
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
  await shows("dialog", "Group green now has the same options as blue.");
  await page.keyboard.press("Escape");

  await page.getByRole("button", { name: "Move all other clients to green…" }).click();
  await shows("dialog", "40 clients move from blue to green");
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
