// A Redis server for one test.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { addresses, host } from "./fleet.mjs";
import { scratch } from "./scratch.mjs";

/** startRedis returns the process of a server that accepts connections at its url. */
export async function startRedis() {
  const [address] = await addresses(1);
  const flags = ["--bind", host, "--port", address.split(":")[1], "--save", "", "--dir", scratch("redis")];
  const redis = spawn("redis-server", flags, { stdio: ["ignore", "pipe", "inherit"] });
  for await (const line of createInterface(redis.stdout)) if (line.includes("Ready to accept")) break;
  redis.stdout.resume();
  return Object.assign(redis, { url: `redis://${address}` });
}
