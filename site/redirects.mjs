// Redirects the addresses that the last release prints, if their page or their heading is gone.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { home } from "./contents.mjs";
import { follow, placeOf } from "./pages.mjs";
import { exists, read } from "./repository.mjs";

const list = "site/redirects.txt";

/** @param {string} place */
const asHtml = (place) => place.replace(/\.md(?=#|$)/, ".html");

/**
 * Returns the new addresses for each old page, by the old hash. They are relative to that page. It throws if one of
 * them is broken.
 */
function redirects() {
  /** @type {Map<string, Record<string, string>>} */
  const pages = new Map();
  const lines = exists(list) ? read(list).split("\n").filter((line) => /^\w/.test(line)) : [];

  for (const line of lines) {
    const [from, to] = line.split(" ");
    const [page, anchor] = from.split("#");
    const { file, hash, address } = follow(home, to);
    const target = address ?? path.relative(path.dirname(page), placeOf(file)) + hash;
    pages.set(page, { ...pages.get(page), [anchor ? `#${anchor}` : ""]: target });
  }
  return pages;
}

/**
 * Returns a script that leaves the page. It is a script because a web server never sees the hash.
 * @param {Record<string, string>} targets
 */
function script(targets) {
  const pages = Object.entries(targets).map(([hash, to]) => [hash, URL.canParse(to) ? to : asHtml(to)]);
  const table = JSON.stringify(Object.fromEntries(pages));
  return `<script>{ const to = ${table}, next = to[location.hash] ?? to[""]; if (next) location.replace(next) }</script>`;
}

/**
 * Adds the redirects to the built site.
 * @param {string} folder
 */
export function writeRedirects(folder) {
  for (const [page, targets] of redirects()) {
    const markdown = path.join(folder, page);
    const html = asHtml(markdown);
    if (existsSync(html)) {
      writeFileSync(html, readFileSync(html, "utf8").replace("</head>", () => `${script(targets)}</head>`));
      continue;
    }

    const target = targets[""];
    const link = `<a href="${URL.canParse(target) ? target : asHtml(target)}">This page has moved.</a>`;
    mkdirSync(path.dirname(html), { recursive: true });
    writeFileSync(html, `<!doctype html>\n<title>Moved</title>\n${script(targets)}\n${link}\n`);
    writeFileSync(markdown, `[This page has moved.](${target})\n`);
  }
}
