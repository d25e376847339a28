// Ordinary clients that come and go. Ten in a second, they join through the load balancer at the URL in the first
// argument, and leave. Each prints a line with the id of its edge, or with its failure.

import { on, once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const WebSocket = createRequire(new URL("../phoenixjs/", import.meta.url))("ws");

/** @type {(url: string) => Promise<string>} */
async function edgeBehind(url) {
  const socket = new WebSocket(`${url}/websocket?vsn=2.0.0`).on("error", () => {}); // once and on report it
  const signal = AbortSignal.timeout(30_000);

  try {
    await once(socket, "open", { signal });
    socket.send(JSON.stringify(["1", "1", "demo:passers", "phx_join", {}]));
    socket.send(JSON.stringify(["1", "2", "demo:passers", "skein:edge", {}]));
    for await (const [frame] of on(socket, "message", { signal, close: ["close"] })) {
      const [, ref, , , payload] = JSON.parse(frame);
      if (ref === "2") return payload.response.edge;
    }
    throw new Error("the socket has closed");
  } finally {
    socket.close();
  }
}

// Each lane keeps its own pace, so that a slow response does not hold up the others.
const lanes = 30;
const pause = 100;

async function pass(lane) {
  await sleep(lane * pause);
  for (;;) {
    const visit = edgeBehind(process.argv[2]).catch((error) => `failed: ${error.message}`);
    await Promise.all([visit.then((line) => process.stdout.write(`${line}\n`)), sleep(lanes * pause)]);
  }
}

await Promise.all(Array.from({ length: lanes }, (_, lane) => pass(lane)));
