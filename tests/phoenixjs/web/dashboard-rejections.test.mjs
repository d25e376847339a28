// The dashboard of a fleet that rejects most of its clients.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import WebSocket from "ws";
import { Browser, checkScreens } from "../lib/browser.mjs";
import { Client, versions } from "../lib/client.mjs";
import { Fleet, run } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";

test("the dashboard names rejected sockets and joins", async (t) => {
  const key = `${scratch("key")}/secret.key`;
  await run("skein", ["keys", "token", "--out", key]);
  const token = (await run("skein", ["token", "make", "--key", key, "--topics", "room:1"])).trim();
  const fleet = new Fleet({
    routers: 2,
    dashboard: true,
    config: JSON.stringify({ connect: "token", token_secrets: key, rejection_delay: "0s", namespaces: [{ topics: "room:*", join: "token", push: "relay", history: { size: 1 }, replay: 1 }] }),
  });
  const browser = new Browser();
  const clients = [];
  t.after(async () => {
    clients.forEach((client) => client.close());
    await browser.stop();
    await fleet.stop();
  });
  await Promise.all([fleet.start(), browser.startWithoutWindows()]);
  const [{ socket }] = fleet.edges;
  const client = new Client(versions["1.8.16"], socket, { params: { token } });
  clients.push(client);
  await client.join("room:1");
  const page = await browser.page(`http://${fleet.presence[0].dashboard}/dashboard/`);
  await page.getByText("1 client is connected").first().waitFor();
  await page.getByText(/no rejected sockets, no rejected joins/i).waitFor();

  for (let i = 0; i < 10; i++) {
    await once(new WebSocket(`${socket}/websocket?vsn=2.0.0&token=wrong`), "error");
    await client.raw("room:2", "phx_join", {});
  }
  await page.locator("h1", { hasText: "reject many clients" }).waitFor();
  await page.getByText(/10 joins \(not allowed by token\), 10 sockets \(.*token.*\)/).first().waitFor();
  await page.locator(".key.rejections", { hasText: /not allowed [1-9]/ }).waitFor();
  await page.locator(".key.sockets", { hasText: /token [1-9]/ }).waitFor();
  assert.deepEqual(browser.complaints, []);
  await checkScreens(page, "rejections");

  for (const i of [0, 1, 0]) await run("skein", ["publish", "rooms:1", "news", "--router", fleet.routers[i].grpc]);
  await page.locator(".problems", { hasText: /every publish fails.*rooms:1/ }).waitFor();
});
