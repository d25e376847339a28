// gRPC is written in CommonJS. In a bundle that is an ES module, esbuild replaces require with
// a function that throws unless there is a global one. This file has no effect anywhere else.

import { createRequire } from "node:module";
import { execPath } from "node:process";

/* global require */
try {
  if (typeof require === "function") require("node:process");
} catch {
  globalThis.require = createRequire(execPath); // loads only modules of Node, so any path serves
}
