// Creates the screenshots of the dashboard for docs/images: npm run pictures. They show a real
// fleet with 10,000 clients, so this takes two minutes.

import { setTimeout as pass } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Browser } from "../lib/browser.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { Swarm, Weights } from "../lib/swarm.mjs";

const fleet = new Fleet({ presence: 2, edges: 4, dashboard: true });
const browser = await new Browser().start();
const swarm = new Swarm(new Weights(fleet));

async function picture(page, name) {
  for (const colorScheme of ["light", "dark"]) {
    await page.emulateMedia({ colorScheme });
    const { y, height } = await page.locator(".fleet").boundingBox();
    const clip = { x: 0, y: 0, width: 1280, height: y + height + 10 };
    await page.screenshot({ clip, path: fileURLToPath(new URL(`../../../docs/images/dashboard-${name}-${colorScheme}.png`, import.meta.url)) });
  }
}

try {
  await fleet.start();
  await swarm.grow(10_000);
  const page = await browser.page(`http://${fleet.presence[0].dashboard}/dashboard/`, { viewport: { width: 1280, height: 1400 } });
  await pass(45_000); // the connects leave the charts

  await fleet.addEdge();
  await page.locator(".detail", { hasText: /1,[2-9]\d\d of/ }).waitFor();
  await picture(page, "filling");
  await page.locator("h1", { hasText: "All is well" }).waitFor();

  await fleet.routers[2].stop("SIGKILL");
  await fleet.edges[1].throttled(async () => {
    await pass(25_000);
    await page.locator("h1", { hasText: "edge-b" }).waitFor();
    // The edge is fast in some seconds, so the picture waits for the start of a slow one.
    const latest = page.locator(".key.delivery li", { hasText: "edge-b" }).locator("b");
    const before = await latest.textContent();
    await latest.filter({ hasText: /^\d{3}\sms/, hasNotText: before }).waitFor();
    await picture(page, "incident");
  });
} finally {
  swarm.stop();
  await browser.stop();
  await fleet.stop();
}
