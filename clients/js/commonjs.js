// Writes the CommonJS form of the package to dist. npm runs this before it packs the package, also in a user's
// checkout without installed tools. So it rewrites the bundles' few imports and their list of exports itself.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

/** @type {(file: string) => string} */
const read = (file) => readFileSync(file, "utf8").replaceAll('from "./index.js"', 'from "./index.cjs"');

/** @type {(names: string) => string} */
const renamed = (names) => names.replaceAll(" as ", ": ");

mkdirSync("dist", { recursive: true });
for (const name of ["index", "react"]) {
  const source = read(`${name}.js`);
  const body = source
    .replace(/^import (\{.*\}) from (".*");$/gm, (_, names, from) => `const ${renamed(names)} = require(${from});`)
    .replace(/^import \* as (\w+) from (".*");$/gm, "const $1 = require($2);")
    .replace(/^export \{$/m, "module.exports = {");
  writeFileSync(`dist/${name}.cjs`, `"use strict";\n${body}`);
  writeFileSync(`dist/${name}.d.cts`, read(`${name}.d.ts`));
}
