// Measures the Node client for the row trips-backend. The arguments are a folder with the source of Skein, and the
// address of a router.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import path from "node:path";
import { serve, timed } from "./commands.mjs";

const [source, address] = process.argv.slice(2);
// Only CommonJS looks for gRPC in NODE_PATH.
const { Client } = createRequire(import.meta.url)(path.join(source, "clients/node"));
const client = new Client([address]);

await serve({
  publish: (bytes) => timed(() => client.publish("kept:1", "bench", { text: "x".repeat(bytes) })),
  keyed: () => timed(() => client.publish("kept:1", "bench", {}, { idempotencyKey: randomUUID() })),
  history: (count) => timed(async () => {
    const { messages } = await client.history("paged:1", { limit: Number(count) });
    assert.equal(messages.length, Number(count));
  }),
});
