// Writes the CommonJS form of the package to dist. npm runs this before it packs the
// package. The modules have only named imports and exports, so a checkout needs no installed tools for it.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

/** @type {(file: string) => string} */
const read = (file) => readFileSync(file, "utf8").replaceAll('from "./index.js"', 'from "./index.cjs"');

mkdirSync("dist", { recursive: true });
for (const name of ["index", "react"]) {
  const source = read(`${name}.js`);
  const exported = Array.from(source.matchAll(/^export (?:async )?\w+ (\w+)/gm), (match) => match[1]);
  const body = source.replace(/^export /gm, "").replace(/^import (\{.*\}) from (".*");$/gm, "const $1 = require($2);");
  writeFileSync(`dist/${name}.cjs`, `"use strict";\n${body}\nmodule.exports = { ${exported.join(", ")} };\n`);
  writeFileSync(`dist/${name}.d.cts`, read(`${name}.d.ts`));
}
