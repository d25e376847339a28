// The protocol of the drivers, which ../driver_test.go describes.

import { createInterface } from "node:readline";

/** serve runs the command of each line, and prints its result. */
export async function serve(commands) {
  console.log("ready");
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, argument] = line.split(" ");
    console.log(await commands[name](argument));
  }
}

/** timed returns the milliseconds that an action takes. */
export async function timed(action) {
  const began = performance.now();
  await action();
  return performance.now() - began;
}
