// Prints the first three search results of the built site for each argument, or for each line of the input.

import { existsSync, readFileSync, readdirSync } from "node:fs";
import path from "node:path";
import MiniSearch from "minisearch";
import { output } from "./folders.mjs";
import { options } from "./search.mjs";

const chunks = path.join(output, "assets/chunks");
const indexFile = existsSync(chunks) && readdirSync(chunks).find((name) => name.startsWith("@localSearchIndexroot"));
if (!indexFile) {
  console.error("error: the site has not been built: run .ci/site build");
  process.exit(1);
}

const { default: json } = await import(path.join(chunks, indexFile));
const index = MiniSearch.loadJSON(json, options);
const questions = process.argv.length > 2 ? process.argv.slice(2) : readFileSync(0, "utf8").split("\n");

for (const question of questions.filter((line) => line.trim() !== "")) {
  console.log(question);
  for (const { id, title, titles } of index.search(question).slice(0, 3)) {
    console.log(`  ${id.slice(1)}  ${[...titles, title].join(" > ")}`);
  }
}
