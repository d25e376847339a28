// Builds the site. It exits with 1 if a link is broken, or a page is in no section.

import { cpSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { build } from "vitepress";
import { llmsText, misplacedPages } from "./contents.mjs";
import { output, source } from "./folders.mjs";
import { copyPages } from "./pages.mjs";

/** @param {string[]} problems */
function stopAt(problems) {
  for (const problem of problems) console.error(`error: ${problem}`);
  if (problems.length > 0) process.exit(1);
}

stopAt(copyPages(source));
stopAt(misplacedPages());
await build(import.meta.dirname);

// Assistants read the Markdown.
cpSync(source, output, { recursive: true });
writeFileSync(path.join(output, "llms.txt"), llmsText());

// A server would send this page for paths of any depth, from which its relative links to scripts lead nowhere.
rmSync(path.join(output, "404.html"));
