// Uses the built site in Chromium, below a path prefix. It saves screenshots if SKEIN_SCREENSHOTS names a folder.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import path from "node:path";
import { after, afterEach, test } from "node:test";
import { Browser, Tab } from "../../phoenixjs/lib/browser.mjs";
import { eventually } from "../../phoenixjs/lib/wait.mjs";
import { built, isRedirect, root, serve } from "./server.mjs";

const { url, missing } = await serve(built);
const browser = await new Browser().start();
after(() => browser.stop());

afterEach(() => browser.closeTabs());

const screens = {
  desktop: { viewport: { width: 1440, height: 900 } },
  phone: { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true },
};

function assertNothingFailed() {
  assert.deepEqual([...browser.hosts], [new URL(url).host], "the site loads nothing from other hosts");
  assert.deepEqual([browser.complaints, missing], [[], []]);
}

async function open(name, options) {
  const page = await browser.page(url + name, { permissions: ["clipboard-read", "clipboard-write"], ...options });
  await page.waitForFunction(() => document.querySelector("#app").__vue_app__);
  return page;
}

/** click follows a link, and waits until its page is shown, with its anchor in view. */
async function click(page, link) {
  const target = new URL(await link.evaluate(({ href }) => href));
  const title = await page.title();
  const samePage = target.pathname === new URL(page.url()).pathname;
  await link.click();

  const pageOf = ({ pathname }) => pathname.replace(/index\.html$/, "");
  await page.waitForURL((now) => pageOf(now) === pageOf(target));
  await eventually(`${target} is shown`, async () => samePage || await page.title() !== title);
  await eventually(`${target} is in view`, () => page.evaluate((id) => {
    const top = id ? document.getElementById(id)?.getBoundingClientRect().top : 0;
    return top >= 0 && top < innerHeight;
  }, decodeURIComponent(target.hash.slice(1))));
}

/** search returns the links of the results. */
async function search(page, question) {
  await page.getByRole("button", { name: /^Search/ }).click();
  await page.fill("#localsearch-input", "");
  const results = page.locator(".VPLocalSearchBox a.result");
  await eventually("the last results are gone", async () => await results.count() === 0);
  await page.fill("#localsearch-input", question);
  await results.first().waitFor();
  return results;
}

/** ask returns the addresses of the first three results for each question. It needs no browser. */
function ask(questions) {
  const printed = execFileSync("node", [path.join(root, "site/ask.mjs"), ...questions], { encoding: "utf8" });
  const sections = printed.matchAll(/^(\S.*)\n((?: {2}.*\n)*)/gm);
  return new Map(sections.map(([, question, results]) => [question, results.match(/(?<=^ {2})\S+/gm) ?? []]));
}

for (const [screen, options] of Object.entries(screens)) {
  // links.test.mjs checks the targets of all links.
  test(`on a ${screen}, a link works on each page of the tutorial, and each leads to the next`, async () => {
    const page = await open("", options);
    const steps = await page.locator(".VPSidebarItem.level-0").first().locator("a").evaluateAll((all) => {
      return all.map(({ href }) => href);
    });
    assert.ok(steps.length >= 4, `the tutorial has only ${steps}`);

    if (screen === "phone") await page.click(".VPLocalNav button.menu");
    await click(page, page.locator(".VPSidebar a[href$='install.html']"));
    for (const step of steps) {
      assert.equal(page.url(), step);
      const title = await page.title();
      await click(page, page.locator(".vp-doc a[href]:not(.header-anchor, [target])").first());
      await page.goBack();
      await eventually(`${step} is back`, async () => page.url() === step && await page.title() === title);
      await click(page, page.locator(".pager-link.next"));
    }
    assertNothingFailed();
  });

  test(`on a ${screen}, the search leads to the answer`, async () => {
    const page = await open("reference/close-codes.html", options);
    for (const [question, answer] of [
      ["How do I log a user out?", /log-?out|log-users-out/],
      ["--idle-timeout", /configuration.html#row-idle_timeout/],
      ["kubernets", /kubernetes.html/],
    ]) {
      const results = await search(page, question);
      const first = (await results.evaluateAll((all) => all.map(({ href }) => href))).slice(0, 3);
      const place = first.findIndex((href) => answer.test(href));
      assert.ok(place >= 0, `${question}: ${answer} is not among ${first.join(" ")}`);
      await click(page, results.nth(place));

      const anchor = (address) => address.split("#")[1];
      assert.deepEqual(first.map(anchor), ask([question]).get(question).map(anchor), ".ci/site ask differs");
    }
    assertNothingFailed();
  });

  for (const colorScheme of ["light", "dark"]) {
    test(`on a ${screen}, the site has ${colorScheme} colors, an outline and copy buttons`, async () => {
      const page = await open("", { ...options, colorScheme });
      const picture = (name) => new Tab(page).picture(`site-${screen}-${colorScheme}-${name}`);
      const red = await page.evaluate(() => Number(getComputedStyle(document.body).backgroundColor.match(/\d+/)));
      assert.equal(red < 128, colorScheme === "dark");
      const filter = await page.locator(".vp-doc img").first().evaluate((image) => getComputedStyle(image).filter);
      assert.equal(filter.includes("invert"), colorScheme === "dark", "a white picture follows the theme");
      await picture("home");

      await page.locator(".vp-doc pre").first().hover();
      await page.locator("button.copy").first().click();
      await eventually("the command is copied", () => page.evaluate(async () => {
        return await navigator.clipboard.readText() === "make dev";
      }));

      await search(page, "How do I log a user out?");
      await picture("search");

      for (const name of [
        "getting-started.html", "concepts.html#how-a-message-is-delivered", "configuration.html#main-options",
        "security.html#ports-and-the-firewall", "reference/commands.html#skein-rollout", "clients/js/index.html#jointopic-options",
      ]) {
        await page.goto(url + name, { waitUntil: "networkidle" });
        await picture(name.split(".")[0].replaceAll("/", "-"));
      }

      if (screen === "phone") await page.getByRole("button", { name: "On this page" }).click();
      await picture("outline");
      await click(page, page.locator(".outline-link:visible").nth(1));
      assertNothingFailed();
    });
  }
}

test("the answer is among the first three results", () => {
  const answers = {
    "Which flags has skein rollout?": /commands.html#skein-rollout$/,
    "which ports must my firewall close": /security.html#ports/,
    "max_joins": /configuration.html#row-max_joins/,
    "SKEIN_DRAIN_SPREAD": /configuration.html#row-drain_spread/,
    "--listen": /configuration.html#row-listen$/,
    "SKEIN_ROUTER": /commands.html#row---router$/,
    "unmatched topic": /#row-unmatched-topic/,
    "port 127.0.0.1:4000 is in use": /troubleshooting.html#.*port/,
    "useQuery": /clients\/js\/.*#usequery/,
  };
  const results = ask(Object.keys(answers));
  for (const [question, answer] of Object.entries(answers)) {
    const found = results.get(question);
    assert.ok(found.some((id) => answer.test(id)), `${question}: ${answer} is not among ${found.join(" ")}`);
  }
});

test("the first result for a name or a common problem is its own page", () => {
  const answers = {
    "max_connections": /configuration.html#row-max_connections$/,
    "token_keys": /configuration.html#row-token_keys$/,
    "1006": /close-codes.html#row-1006$/,
    "1009": /close-codes.html#row-1009$/,
    "messages not arriving": /troubleshooting.html#a-user-gets-no-messages$/,
    "environment variables": /configuration.html#flags-environment/,
    "ssl": /one-server.html#enable-https/,
  };
  const results = ask(Object.keys(answers));
  for (const [question, answer] of Object.entries(answers)) assert.match(results.get(question)[0], answer, question);
});

test("the sidebar scrolls to the current page", async () => {
  const page = await open("reference/triggers.html", screens.desktop);
  await eventually("its entry is in view", () => page.locator(".VPSidebar .is-active > .item").evaluate((entry) => {
    const { top, bottom } = entry.getBoundingClientRect();
    return top >= 0 && bottom <= innerHeight;
  }));
  assertNothingFailed();
});

test("a wrong address leads to the home page", async () => {
  const other = await serve(built);
  const page = await browser.browser.newPage(); // whose failed requests are no complaints
  const response = await page.goto(`${other.url}no/such/page.html`);
  assert.equal(response.status(), 404);

  const link = page.getByRole("link", { name: "home page" });
  await eventually("the page has found the site", async () => await link.getAttribute("href") === other.url);
});

test("every page and every table fits on a screen, and every picture loads", async () => {
  const page = await browser.page(url, { javaScriptEnabled: false });
  const faulty = [];
  const widths = [390, 1024, 1280, 1440];
  for (const name of readdirSync(built, { recursive: true }).filter((file) => file.endsWith(".html") && !isRedirect(file))) {
    await page.goto(url + name);
    const loaded = await page.evaluate(() => [...document.images].every(({ naturalWidth }) => naturalWidth > 0));
    if (!loaded) faulty.push(`${name} lacks a picture`);

    for (const width of widths) {
      await page.setViewportSize({ width, height: 900 });
      const fits = await page.$$eval("html, table", (all) => all.every((e) => e.scrollWidth <= e.clientWidth + 1));
      if (!fits) faulty.push(`${name} or one of its tables is wider than ${width} px`);
    }
  }
  assert.deepEqual(faulty, []);
  assertNothingFailed();
});
