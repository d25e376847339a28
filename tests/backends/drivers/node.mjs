// The driver for the Node package, see ../doc.go. Its argument is the folder of the package.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const { Client, handlerService } = await import(`${process.argv[2]}/index.js`);
const grpc = createRequire(`${process.argv[2]}/`)("@grpc/grpc-js");
const { SKEIN_ROUTERS, SKEIN_TLS_CA, SKEIN_API_KEY, SKEIN_HANDLER, SKEIN_TIMEOUT } = process.env;

const tls = { ca: readFileSync(SKEIN_TLS_CA), servername: "skein.internal" };
const timeout = SKEIN_TIMEOUT ? Number(SKEIN_TIMEOUT) : undefined;
const failureTimeout = 1000 * parseInt(process.env.SKEIN_FAILURE_TIMEOUT) || undefined;
const skein = Client.fromEnv
  ? Client.fromEnv({ timeout })
  : new Client(SKEIN_ROUTERS.split(","), { tls, apiKey: SKEIN_API_KEY, timeout, failureTimeout }); // with -release
const describe = ({ code, message }) => `${code} ${JSON.stringify(message)}`;

const server = new grpc.Server();
server.addService(handlerService, { push: (_, done) => done(null, {}) });
server.bindAsync(SKEIN_HANDLER, grpc.ServerCredentials.createInsecure(), (error) => {
  if (error) throw error;
});

createInterface({ input: process.stdin }).on("line", (line) => {
  const [id, bytes, topic] = line.split(" ");
  skein.publish(topic, "e", { id, pad: "x".repeat(bytes) }, timeout ? {} : { idempotencyKey: id }).then(
    () => console.log("ok", id),
    (error) => console.log("failed", id, describe(error)),
  );
});

try {
  let stale = true;
  const orders = {
    topics: ["order:*"],
    onInterrupted: () => (stale = true),
    onSubscribed() {
      if (stale) console.log("subscribed");
      stale = false;
    },
  };
  const messages = process.env.SKEIN_ONLY_PUBLISH ? [] : skein.subscribe(orders);
  for await (const { payload } of messages) console.log("message", payload.id);
} catch (error) {
  console.log("ended", describe(error));
}
