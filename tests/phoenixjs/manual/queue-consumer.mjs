// Starts examples/jetstream-consumer, in whose folder npm ci must have run.

import { spawn } from "node:child_process";
import { blocks } from "../lib/blocks.mjs";

const folder = "examples/jetstream-consumer";

/**
 * spawnConsumer runs the command of the README with other addresses.
 * @param {string} nats
 * @param {string[]} routers
 * @param {Record<string, string>} variables
 */
export function spawnConsumer(nats, routers, variables) {
  const command = blocks(`${folder}/README.md`, "sh")[0]
    .replace("npm ci\n", "")
    .replace("127.0.0.1:4222", nats)
    .replace("http://127.0.0.1:5002", routers.join());
  const cwd = new URL(`../../../${folder}`, import.meta.url);
  const env = { ...process.env, ...variables };
  return spawn("sh", ["-c", `exec env ${command}`], { cwd, env, stdio: ["ignore", "ignore", "pipe"] });
}
