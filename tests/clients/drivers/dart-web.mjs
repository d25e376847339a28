// Runs a program of clients/dart that was compiled to JavaScript: node dart-web.mjs FILE.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { runInThisContext } from "node:vm";

const NodeSocket = createRequire(new URL("../../phoenixjs/package.json", import.meta.url))("ws");
globalThis.self = globalThis;
globalThis.WebSocket = class extends NodeSocket {
  constructor(url) {
    super(url);
    this.on("error", () => {}); // as in a browser, a close event follows
  }
};

const [file] = process.argv.slice(2);
runInThisContext(readFileSync(file, "utf8"), { filename: file });
if (globalThis.onLine) createInterface(process.stdin).on("line", globalThis.onLine).on("close", () => process.exit());
