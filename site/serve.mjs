// Serves the built site on loopback. VitePress's own preview would listen on all interfaces.

import { parseArgs } from "node:util";
import { preview } from "vite";
import { output } from "./folders.mjs";

const { port } = parseArgs({ options: { port: { type: "string", default: "4173" } } }).values;
if (!/^\d+$/.test(port)) {
  console.error(`error: the port is "${port}": use a number, as in --port 8080`);
  process.exit(2);
}

const server = await preview({
  configFile: false,
  appType: "mpa",
  build: { outDir: output },
  preview: { host: "127.0.0.1", port: Number(port) },
});
console.log(`The manual is at ${server.resolvedUrls?.local[0]}. Stop the server with ctrl-C.`);
