// Builds the site. It exits with 1 if a link is broken, or a page is in no section.

import { cpSync, writeFileSync } from "node:fs";
import path from "node:path";
import { build } from "vitepress";
import { llmsText, misplacedPages } from "./contents.mjs";
import { output, source } from "./folders.mjs";
import { copyPages } from "./pages.mjs";
import { writeRedirects } from "./redirects.mjs";
import { addressOf, read } from "./repository.mjs";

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

writeRedirects(output);

// VitePress's own page would load its scripts from relative paths, which lead nowhere below most wrong addresses.
writeFileSync(path.join(output, "404.html"), read("site/404.html").replace("MANUAL", addressOf("docs")));
