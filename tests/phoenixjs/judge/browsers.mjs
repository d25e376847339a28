// One browser serves all seeds. Its function session returns the way to open the tabs of one seed.

import { Browser } from "../browser.mjs";
import { addresses } from "../fleet.mjs";
import { timeout } from "../wait.mjs";
import { WebDriver } from "../webdriver.mjs";

/**
 * @import { Page } from "./tab.mjs"
 * @typedef {{open(): Promise<Page>, close(): Promise<unknown>}} Session
 * @typedef {{session(): Promise<Session>, stop(): Promise<unknown>, concurrency: number}} Engine
 */

/** @type {Record<string, () => Promise<Engine>>} */
export const browsers = {
  // Playwright turns off the cache that keeps whole pages, so Chromium rebuilds each one. Firefox keeps some.
  async chromium() {
    // This build has the same engine and caches, but no window around each tab, which would need most of the CPU time.
    const { browser } = await new Browser().start({ executablePath: "/usr/bin/chromium-headless-shell" });
    async function session() {
      const context = await browser.newContext({ viewport: { width: 200, height: 100 } });
      context.setDefaultTimeout(timeout);
      async function open() {
        const page = await context.newPage();
        return {
          visit: (url) => page.goto(url, { waitUntil: "commit" }),
          run: (action, ...args) => page.evaluate(`(${action})(...${JSON.stringify(args)})`),
          close: () => page.close(),
        };
      }
      return { open, close: () => context.close() };
    }
    return { session, stop: () => browser.close(), concurrency: 4 };
  },

  // The driver serves one tab at a time, and all tabs share their cookies.
  async firefox() {
    const driver = new WebDriver("firefox");
    const [address] = await addresses(1);
    await driver.start(address.split(":")[1], { pageLoadStrategy: "none" });
    const session = async () => ({ open: () => driver.tab(), close: async () => {} });
    return { session, stop: () => driver.stop(), concurrency: 1 };
  },
};
