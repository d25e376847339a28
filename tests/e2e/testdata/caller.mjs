// Makes calls without a pause until its input ends: node caller.mjs KIND ADDRESS,ADDRESS...
// It prints "calling" after the first response, and at the end the result as JSON.

import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { Client } from "../../../clients/node/index.js";

const require = createRequire(new URL("../../../clients/node/", import.meta.url));
const grpc = require("@grpc/grpc-js");
const definition = require("@grpc/proto-loader").loadSync(["skein/router/v1/router.proto", "skein/presence/v1/presence.proto"], {
  includeDirs: [fileURLToPath(new URL("../../../proto", import.meta.url))],
});
const { router, presence } = grpc.loadPackageDefinition(definition).skein;
const [kind, addresses] = process.argv.slice(2);

function generated(config, waitForReady) {
  const options = { "grpc.service_config": JSON.stringify(config) };
  const routers = new router.v1.RouterService(`ipv4:${addresses}`, grpc.credentials.createInsecure(), options);
  const lists = new presence.v1.PresenceService("", grpc.credentials.createInsecure(), { channelOverride: routers.getChannel() });
  const call = (client, method, request) => () => new Promise((resolve, reject) => {
    client[method](request, new grpc.Metadata({ waitForReady }), { deadline: Date.now() + 60_000 }, (error) => (error ? reject(error) : resolve()));
  });
  const calls = [
    call(routers, "publish", { topic: "room:1", event: "e" }),
    call(routers, "publishBatch", { messages: [{ topic: "room:2", event: "e" }] }),
  ];
  if (waitForReady) return calls;
  return [...calls, call(routers, "history", { topic: "room:1", pageSize: 1 }), call(routers, "disconnect", { user: "ada" }), call(lists, "count", { topics: ["presence:1"] })];
}

function own() {
  const client = new Client(addresses.split(","));
  return [() => client.publish("room:3", "e", {})];
}

const calls = {
  default: () => generated({}, false),
  round_robin: () => generated({ loadBalancingConfig: [{ round_robin: {} }] }, false),
  wait: () => generated({}, true),
  own,
}[kind]();

const result = { calls: 0, failures: [] };
let running = true;
process.stdin.on("end", () => (running = false)).resume();
await calls[0]();
console.log("calling");
await Promise.all(calls.map(async (call) => {
  while (running) {
    await call().then(() => result.calls++, (error) => result.failures.push(error.message));
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}));
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit());
