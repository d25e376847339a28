// Writes the CommonJS form of the package to dist. npm runs this before it packs the
// package. index.js imports nothing, so a checkout needs no installed tools for it.

import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import * as exported from "./index.js";

const body = readFileSync("index.js", "utf8").replace(/^export /gm, "");
mkdirSync("dist", { recursive: true });
writeFileSync("dist/index.cjs", `"use strict";\n${body}\nmodule.exports = { ${Object.keys(exported).join(", ")} };\n`);
copyFileSync("index.d.ts", "dist/index.d.cts");
