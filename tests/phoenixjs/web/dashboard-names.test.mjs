// The pages of a fleet whose processes have the long names of pods.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Browser, checkScreens } from "../lib/browser.mjs";
import { Fleet } from "../lib/fleet.mjs";

test("long names stay readable", async (t) => {
  const fleet = new Fleet({ routers: 1, edges: 1, dashboard: true, prefix: "skein-7c9d8f6b54-x2kq-" });
  const browser = new Browser();
  t.after(async () => {
    await browser.stop();
    await fleet.stop();
  });
  await Promise.all([fleet.start(), browser.startWithoutWindows()]);
  const demo = await browser.tab(fleet.edges[0].url);
  await demo.page.locator(".edge-label", { hasText: /edge-a$/ }).waitFor();
  await demo.say("hello");
  await demo.page.locator('[data-delivery="delivered"]').waitFor();

  const address = `http://${fleet.presence[0].dashboard}/dashboard/`;
  const page = await browser.page(address);
  await page.locator(".edges .id").waitFor();
  await checkScreens(page, "long-names");

  await page.goto(`${address}#/topic/room:lobby`);
  await page.getByText(`1 edge has clients in this topic. Router ${fleet.routers[0].id} orders`).waitFor();
  const [box, message, router] = await Promise.all([".receivers", ".routes text:not(.name)", ".routes .name"].map((part) => page.locator(part).boundingBox()));
  assert.ok(router.y >= box.y && router.x > message.x + message.width, "the label of the router is cut off or covered");
  await checkScreens(page, "long-names-topic");
});
