// One browser serves all seeds. Its function session returns the way to open the tabs of one seed.

import { WebDriver } from "../lib/webdriver.mjs";
import { DevTools } from "./devtools.mjs";

/**
 * @import { Page } from "./tab.mjs"
 * @typedef {{open(): Promise<Page>, close(): Promise<unknown>}} Session
 * @typedef {{session(): Promise<Session>, stop(): Promise<unknown>, concurrency: number}} Engine
 */

/** @type {Record<string, () => Promise<Engine>>} */
export const browsers = {
  // This Chromium rebuilds each page to which a tab returns. Firefox keeps some of them in memory.
  async chromium() {
    const browser = new DevTools();
    async function session() {
      const { browserContextId } = await browser.call("Target.createBrowserContext");
      const close = () => browser.call("Target.disposeBrowserContext", { browserContextId });
      return { open: () => browser.tab(browserContextId), close };
    }
    return { session, stop: () => browser.stop(), concurrency: 4 };
  },

  // The driver serves one tab at a time, and all tabs share their cookies.
  async firefox() {
    const driver = new WebDriver("firefox");
    await driver.start({ pageLoadStrategy: "none" });
    const session = async () => ({ open: () => driver.tab(), close: async () => {} });
    return { session, stop: () => driver.stop(), concurrency: 1 };
  },
};
