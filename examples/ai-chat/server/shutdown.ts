// After SIGTERM, the process finishes its answers and requests, and then exits.

import { setTimeout as pause } from "node:timers/promises";

const graceSeconds = Number(process.env.CHAT_GRACE_SECONDS || 120);
if (!(graceSeconds >= 0)) throw new Error(`CHAT_GRACE_SECONDS must be a number, not ${process.env.CHAT_GRACE_SECONDS}`);

const handoverTime = 3000; // for saving the last chunks, and releasing the leases
let deadline = Infinity;
let unfinished = 0;

export const isStopping = (): boolean => deadline < Infinity;
export const isGraceOver = (): boolean => performance.now() >= deadline;

/** beforeExit delays the exit until work has ended, and logs its error. */
export async function beforeExit(work: Promise<unknown>): Promise<void> {
  unfinished++;
  await work.catch(console.error);
  unfinished--;
}

process.on("SIGTERM", async () => {
  if (isStopping()) return;
  console.log(`stopping: running answers have ${graceSeconds} s to finish`);
  deadline = performance.now() + 1000 * graceSeconds;

  while (unfinished > 0 && performance.now() < deadline + handoverTime) await pause(100);
  process.exit(unfinished > 0 ? 1 : 0);
});
