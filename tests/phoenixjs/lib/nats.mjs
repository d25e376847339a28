// A NATS server with JetStream for one test.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { addresses, host } from "./fleet.mjs";
import { scratch } from "./scratch.mjs";

/**
 * startNats returns the process of a server that accepts connections at its address.
 * @returns {Promise<import("node:child_process").ChildProcess & { address: string }>}
 */
export async function startNats() {
  const [address] = await addresses(1);
  const flags = ["--addr", host, "--port", address.split(":")[1], "--jetstream", "--store_dir", scratch("nats")];
  const env = { PATH: `${process.env.PATH}:/usr/sbin` };
  const nats = spawn("nats-server", flags, { env, stdio: ["ignore", "inherit", "pipe"] });
  await once(nats, "spawn");
  for await (const line of createInterface(nats.stderr)) if (line.includes("Server is ready")) break;
  nats.stderr.resume();
  return Object.assign(nats, { address });
}
