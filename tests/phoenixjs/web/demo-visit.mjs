// What a reader of the README does in a browser. demo-fleet.test.mjs runs these steps against processes,
// and tests/compose against containers, through demo-visit-main.mjs.

import assert from "node:assert/strict";
import { eventually } from "../lib/wait.mjs";

/** @typedef {import("../lib/browser.mjs").Browser} Browser */
/** @typedef {import("../lib/browser.mjs").Tab} Tab */

/**
 * chat opens a tab at each address. They must be on different edges, and receive each other's messages.
 * @type {(browser: Browser, urls: string[]) => Promise<Tab[]>}
 */
export async function chat(browser, urls) {
  const tabs = [];
  const edges = new Set();
  for (const url of urls) {
    const tab = await browser.tab(url);
    await tab.page.locator("#edge", { hasNotText: "…" }).waitFor();
    tabs.push(tab);
    edges.add(await tab.text("#edge"));
  }
  assert.equal(edges.size, tabs.length, `the tabs are on ${[...edges]}`);
  for (const [i, sender] of tabs.entries()) {
    const text = `Hello from tab ${i + 1}`;
    await sender.say(text);
    await sender.page.locator('[data-delivery="delivered"]').last().waitFor();
    for (const tab of tabs) await tab.hears(text);
  }
  for (const tab of tabs) {
    await eventually("the tab lists all users", async () => Number(await tab.text("#people-count")) >= tabs.length);
    assert.ok(await tab.page.locator("#notice").isHidden());
  }
  return tabs;
}

/**
 * dashboard opens a dashboard, and waits until its headline and the sentences below it match.
 * @type {(browser: Browser, url: string, headline: RegExp) => Promise<import("playwright-core").Page>}
 */
export async function dashboard(browser, url, headline) {
  const page = await browser.page(url);
  let text = "";
  const matches = async () => headline.test((text = await page.locator("main").innerText()));
  await eventually("the headline", matches).catch(() => assert.match(text, headline));
  await page.locator(".edges .id").first().waitFor();
  return page;
}

/** calm is the beginning of the dashboard of a demo on loopback. */
export const calm = /^All is well\n[^]*This local demo uses public example keys\./;

/** loud is the beginning of the dashboard if example keys are a risk. */
export const loud = /^Public example keys are in use\n[^]*What to do/;
