// Builds small manuals with the site's code.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { test } from "node:test";
import { Browser } from "../../phoenixjs/lib/browser.mjs";
import { root, serve } from "./server.mjs";

const index = "# Skein\n\nIt is small.\n\n## Guides\n\n- [Guide](guide.md)\n- [Client](../clients/js/README.md)\n";
const manual = {
  "go.mod": "module git.example/skein\n",
  "pkg/version/VERSION": "1.2.3\n",
  "web/src/favicon.svg": '<svg xmlns="http://www.w3.org/2000/svg"/>',
  "CHANGELOG.md": "# Changelog\n\n## 1.2.3 (today)\n",
  "clients/js/README.md": "# Client\n\n## join(topic, options)\n\nSee [the guide](../../docs/guide.md).\n",
  "docs/README.md": index,
  "docs/guide.md": "# Guide\n",
};

/** build returns the folder of a repository with these further files, and the result of its build. */
function build(t, files) {
  const folder = mkdtempSync(path.join(tmpdir(), "skein-site-"));
  t.after(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries({ ...manual, ...files })) {
    mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
    writeFileSync(path.join(folder, name), text);
  }

  const isSource = (file) => !["node_modules", ".build", "redirects.txt"].includes(path.basename(file));
  cpSync(path.join(root, "site"), path.join(folder, "site"), { recursive: true, filter: isSource });
  symlinkSync(path.join(root, "site/node_modules"), path.join(folder, "site/node_modules"));
  return { folder, ...spawnSync("node", ["site/build.mjs"], { cwd: folder, encoding: "utf8" }) };
}

test("the build names every broken link", (t) => {
  const broken = [
    "gone.md", "#gone", "README.md#gone", "../gone.go", "../CHANGELOG.md#gone", "../clients/js#gone", "../pkg#gone",
    "../../outside", "100%.md",
  ];
  const text = broken.map((target) => `[a](${target})`).join(" ") + '\n\n<img src="gone.png">\n\n[b]: gone-too.md\n';
  const { status, stderr } = build(t, { "docs/guide.md": `# Guide\n\n${text}` });

  assert.equal(status, 1);
  for (const target of [...broken, "gone.png", "gone-too.md"]) {
    assert.ok(stderr.includes(`error: docs/guide.md links to ${target},`), `${target} is not in:\n${stderr}`);
  }
});

test("the build names every page that is not in exactly one section", (t) => {
  const { status, stderr } = build(t, {
    "docs/README.md": `${index}- [Again](guide.md)\n\nSee [this](deep/new.md).\n`,
    "docs/deep/new.md": "# New\n",
  });

  assert.equal(status, 1);
  assert.match(stderr, /docs\/deep\/new.md is in no section/);
  assert.match(stderr, /docs\/guide.md has 2 entries/);
});

test("old addresses lead to the new place, and are no pages", async (t) => {
  const redirects = {
    "reference/gone.md": "guide.md",
    "reference/gone.md#part": "guide.md#first",
    "guide.md#old": "../clients/js/README.md#jointopic-options",
  };
  const { folder, status, stderr } = build(t, {
    "docs/guide.md": "# Guide\n\n## First\n",
    "site/redirects.txt": `# A comment.\n${Object.entries(redirects).map((pair) => pair.join(" ")).join("\n")}\n`,
  });
  assert.equal(status, 0, stderr);

  const { url } = await serve(path.join(folder, "site/.build/html"));
  const browser = await new Browser().start();
  t.after(() => browser.stop());
  for (const [from, to] of [
    ["reference/gone.html", "guide.html"],
    ["reference/gone.html#part", "guide.html#first"],
    ["reference/gone.html#unknown", "guide.html"],
    ["guide.html#old", "clients/js/index.html#jointopic-options"],
    ["guide.html#first", "guide.html#first"],
  ]) {
    const page = await browser.page(url + from);
    await page.waitForURL(url + to);
    await page.locator(".VPSidebar a").first().waitFor({ state: "attached" });
    assert.deepEqual(await page.locator(".VPSidebar a").allTextContents(), ["Guide", "Client"]);
  }

  const markdown = await fetch(`${url}reference/gone.md`);
  assert.equal(await markdown.text(), "[This page has moved.](../guide.md)\n");
});

test("a page has the text, the anchors and the links that it has on GitHub", async (t) => {
  const text = "{{ 1 + 1 }} <NAME> <script>a()</script> :smile: {.red} [[toc]]";
  const { folder, status, stderr } = build(t, {
    "docs/guide.md": [
      "# Guide", `Text: ${text}`, `\`${text} [a](gone.md)\``, `\`\`\`js\n${text} [a](gone.md)\n\`\`\``,
      "<host>", "::: tip",
      "## 1. `max_joins`, TLS & more: wss://", "## Same", "## Same", '<a id="Kept_1.0"></a>Kept.',
      "[a](#same-1) [b](../clients/js#jointopic-options) [c](README.md) [d](../CHANGELOG.md#123-today) [e](../pkg)",
      "[f](#Kept_1.0)",
    ].join("\n\n"),
  });
  assert.equal(status, 0, stderr);

  const built = path.join(folder, "site/.build/html");
  const { url, missing } = await serve(built);
  const browser = await new Browser().start();
  t.after(() => browser.stop());
  const page = await browser.page(`${url}index.html`);
  await page.locator(".vp-doc").getByRole("link", { name: "Guide", exact: true }).click();
  await page.locator("#same").waitFor();

  const paragraphs = await page.locator(".vp-doc p").allTextContents();
  assert.deepEqual(paragraphs.slice(0, 2), [`Text: ${text}`, `${text} [a](gone.md)`]);
  assert.equal(await page.locator(".vp-doc pre").textContent(), `${text} [a](gone.md)`);
  assert.match(await page.locator(".vp-doc").textContent(), /<host>\s*::: tip/);

  const all = (selector, name) => page.$$eval(selector, (found, key) => found.map((element) => element[key]), name);
  const ids = await all(".vp-doc [id]", "id");
  assert.deepEqual(ids, ["guide", "1-max_joins-tls--more-wss", "same", "same-1", "Kept_1.0"]);
  assert.deepEqual(await all(".vp-doc p a[href]", "href"), [
    `${url}guide.html#same-1`,
    `${url}clients/js/index.html#jointopic-options`,
    `${url}index.html`,
    "https://git.example/skein/blob/main/CHANGELOG.md#123-today",
    "https://git.example/skein/tree/main/pkg",
    `${url}guide.html#Kept_1.0`,
  ]);
  assert.deepEqual([browser.complaints, missing], [[], []]);

  assert.deepEqual(await page.locator(".VPSidebar a").allTextContents(), ["Guide", "Client"]);
  const { stdout } = spawnSync("node", ["site/ask.mjs", "zebras", "kept"], { cwd: folder, encoding: "utf8" });
  assert.equal(stdout, "zebras\nkept\n  guide.html#same-1  Guide > Same\n");
});
