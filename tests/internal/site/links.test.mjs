// Checks the links and anchors in the files of the built site.

import assert from "node:assert/strict";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { links } from "../../../site/repository.mjs";
import { built, isRedirect, root } from "./server.mjs";

const read = (file) => readFileSync(path.join(built, file), "utf8");
const files = readdirSync(built, { recursive: true });
const pages = files.filter((file) => file.endsWith(".html") && file !== "404.html" && !isRedirect(file));
const ids = new Map(pages.map((page) => [page, [...read(page).matchAll(/ id="([^"]+)"/g)].map((match) => match[1])]));

/** works reports whether a link leads to a file of the site with its anchor, or to a file of the repository. */
function works(from, target) {
  const url = new URL(target, `http://site/prefix/${from}`);
  const inRepository = url.href.match(/^https:\/\/github\.com\/skein-mesh\/skein\/(?:blob|tree)\/\w+\/?([^#]*)/);
  if (inRepository) return existsSync(path.join(root, inRepository[1]));
  if (url.host !== "site") return true;

  const file = decodeURIComponent(url.pathname).replace(/\/$/, "/index.html").replace(/^\/prefix\//, "");
  const anchor = decodeURIComponent(url.hash.slice(1));
  return files.includes(file) && (anchor === "" || ids.get(file.replace(/\.md$/, ".html")).includes(anchor));
}

test("every link and picture of every page works", () => {
  assert.ok(pages.length > 100, `only ${pages.length} pages`);
  const broken = pages.flatMap((page) => {
    const targets = [...read(page).matchAll(/<\w[^<>]* (?:href|src)="([^"]+)"/g)].map((match) => match[1]);
    return targets.filter((target) => !works(page, target)).map((target) => `${page}: ${target}`);
  });
  assert.deepEqual(broken, []);
});

test("llms.txt leads to every page, and their links work", () => {
  const listed = links(read("llms.txt")).map(({ target }) => target);
  const sources = pages.map((page) => page.replace(/\.html$/, ".md"));
  assert.deepEqual(listed.filter((target) => !target.startsWith("https:")).sort(), sources.toSorted());

  const broken = ["llms.txt", ...sources].flatMap((file) => {
    return links(read(file)).filter(({ target }) => !works(file, target)).map(({ target }) => `${file}: ${target}`);
  });
  assert.deepEqual(broken, []);
});
