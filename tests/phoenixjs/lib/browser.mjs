// Controls the Chromium of Debian with playwright-core.

import assert from "node:assert/strict";
import { existsSync, mkdirSync } from "node:fs";
import path from "node:path";
import { chromium } from "playwright-core";
import { eventually, timeout } from "./wait.mjs";

const candidates = [process.env.CHROMIUM, "/usr/bin/chromium", "/usr/bin/chromium-browser", "/usr/bin/google-chrome"];
const headlessShell = "/usr/bin/chromium-headless-shell";

/** Browser opens pages and notes whatever they complain about. */
export class Browser {
  complaints = [];
  hosts = new Set();

  async start(options) {
    const executablePath = candidates.find((candidate) => candidate && existsSync(candidate));
    if (!executablePath) throw new Error("Chromium not found: install the Debian package chromium, or set CHROMIUM to its path");
    // The sandbox of Chromium does not work for root in a container.
    this.browser = await chromium.launch({ executablePath, args: process.getuid?.() === 0 ? ["--no-sandbox"] : [], ...options });
    return this;
  }

  /** startWithoutWindows is for tests with many pages, because a window costs more CPU time than its page. */
  startWithoutWindows() {
    return this.start(existsSync(headlessShell) ? { executablePath: headlessShell } : {});
  }

  async stop() {
    await this.browser?.close();
  }

  /** closeTabs ends every tab, so that old ones do not slow down new ones. */
  async closeTabs() {
    await Promise.all(this.browser.contexts().map((context) => context.close()));
  }

  /** page opens a page that shares nothing with other pages. With frozen, its Date does not advance. */
  async page(url, { frozen = false, ...options } = {}) {
    const context = await this.browser.newContext({ viewport: { width: 1280, height: 800 }, reducedMotion: "reduce", ...options });
    context.setDefaultTimeout(timeout);
    if (frozen) await context.clock.setFixedTime(Date.now());
    const page = await context.newPage();
    page.on("pageerror", (error) => this.complaints.push(`exception: ${error.message}`));
    page.on("console", (message) => message.type() === "error" && this.complaints.push(message.text()));
    page.on("dialog", (dialog) => {
      this.complaints.push(`dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    page.on("request", (request) => this.hosts.add(new URL(request.url()).host));
    await page.goto(url);
    return page;
  }

  /** tab opens the demo and waits until it is connected. */
  async tab(url, options = {}) {
    const page = await this.page(url, options);
    await page.waitForSelector('#status[data-state="open"]');
    return new Tab(page);
  }
}

/**
 * checkScreens checks that a page does not scroll sideways, in both themes and three widths. It
 * saves screenshots if SKEIN_SCREENSHOTS names a folder.
 */
export async function checkScreens(page, name) {
  const folder = process.env.SKEIN_SCREENSHOTS;
  for (const width of [390, 1024, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      await eventually(`${name} fits into ${width} px`, () => page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
      if (folder) await page.screenshot({ path: path.join(folder, `${name}-${width}-${colorScheme}.png`), fullPage: true });
    }
  }
}

/** checkTabOrder checks that Tab reaches every control of a page, and that the focus is visible. */
export async function checkTabOrder(page) {
  for (let missing = 1, presses = 0; missing > 0; presses++) {
    assert.ok(presses < 200, `Tab does not reach ${missing} controls`);
    await page.keyboard.press("Tab");
    missing = await page.evaluate(() => {
      const { activeElement, body } = document;
      if (activeElement !== body && getComputedStyle(activeElement).outlineStyle === "none") throw new Error(`no visible focus: ${activeElement.outerHTML}`);
      activeElement.reached = true;
      const controls = document.querySelectorAll("a[href], button:enabled, input, [tabindex='0']");
      return [...controls].filter((control) => control.checkVisibility() && !control.reached).length;
    });
  }
}

/** Tab is a person in the demo. */
export class Tab {
  constructor(page) {
    this.page = page;
  }

  async say(text) {
    await this.page.fill("#text", text);
    await this.page.press("#text", "Enter");
  }

  /** hears waits for a message with exactly this text. */
  async hears(text) {
    await this.page.locator(".message .text", { hasText: text }).last().waitFor();
  }

  texts() {
    return this.page.locator(".message .text").allTextContents();
  }

  async text(selector) {
    return (await this.page.locator(selector).textContent())?.trim();
  }

  /** picture saves a screenshot if SKEIN_SCREENSHOTS names a folder. */
  async picture(name) {
    const folder = process.env.SKEIN_SCREENSHOTS;
    if (!folder) return;
    mkdirSync(folder, { recursive: true });
    await this.page.screenshot({ path: path.join(folder, `${name}.png`) });
  }
}
