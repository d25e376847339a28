// Any connection parameter can be a credential, so no log line, span or report of doctor has its value.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { buffer, json } from "node:stream/consumers";
import { test } from "node:test";
import WebSocket from "ws";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { keyFile } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const secret = "k-4f9c2d7e81b3";

/** serve starts an HTTP server, and returns its URL. */
async function serve(t, handle) {
  const server = createServer(handle).listen(0, host);
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://${host}:${server.address().port}`;
}

/** visit sends one request to each transport of a mount, and waits for the responses to begin. */
async function visit(edge, mount, query) {
  const ws = new WebSocket(`${edge.url.replace("http", "ws")}${mount}/websocket?${query}`);
  await new Promise((resolve) => ws.on("open", resolve).on("error", resolve));
  ws.terminate();

  for (const path of ["/longpoll?", "/sse?topic=news&", "/sse?topic=unknown&", "/sse?", "/misspelled/websocket?"]) {
    const response = await fetch(`${edge.url}${mount}${path}${query}`);
    await response.body?.cancel();
  }
}

test("logs, spans and doctor have the names of parameters, but not their values", async (t) => {
  const spans = [];
  const collector = await serve(t, async (request, response) => {
    spans.push(await buffer(request));
    response.writeHead(200, { "content-type": "application/x-protobuf" }).end();
  });
  const app = await serve(t, async (request, response) => {
    const { params } = await json(request);
    response.writeHead(Number(params.status ?? 204)).end();
  });

  const fleet = new Fleet({ routers: 1, presence: 0, edges: 1, config: `
log_level: debug
otlp_endpoint: ${collector}/v1/traces
trace_ratio: 1
connect: handler
connect_handler: ${app}
token_secrets: [${keyFile}]
rejection_limit: 10000
sse: true
supabase: true
supabase_keys: [sb_publishable_0123456789]
mounts: [{path: /socket}, {path: "/keys/:key"}, {path: /tokens, connect: token}]
namespaces:
  - {topics: news, join: open, push: deny}
  - {topics: "realtime:*", join: open, push: relay}
` });
  t.after(() => fleet.stop());
  await fleet.start();
  const [edge] = fleet.edges;

  const queries = [
    ...[500, 403, 204].map((status) => `vsn=2.0.0&status=${status}&api_key=${secret}`),
    `vsn=2.0.0&token=${secret}&apikey=${secret}`,
    `vsn=2.0.0&${encodeURIComponent(`api_key=${secret}`)}`,
    `vsn=2.0.0&api_key=${secret}%zz`,
    `vsn=${secret}`,
  ];
  for (const query of queries) {
    for (const mount of ["/socket", `/keys/${secret}`, "/tokens", "/realtime/v1"]) await visit(edge, mount, query);
    await fetch(`${edge.url}/realtime/v1/api/broadcast?${query}`, { method: "POST", body: "{}" });
  }

  // The log has only one line a second for each reason, so this request may have to be repeated.
  await eventually("the log has the path with a parameter", async () => {
    await fetch(`${edge.url}/keys/${secret}/misspelled/longpoll?vsn=2.0.0`);
    return /\/keys\/[^/]+\/misspelled/.test(readFileSync(edge.log, "utf8"));
  });
  const doctor = await run("skein", ["doctor", "--for", "0s", "-o", "json", "--router", fleet.routers[0].grpc])
    .catch((error) => error.message); // it finds the faults of the handler
  await fleet.stop(); // exports the remaining spans

  const outputs = {
    edge: readFileSync(edge.log, "utf8"),
    router: readFileSync(fleet.routers[0].log, "utf8"),
    spans: Buffer.concat(spans).toString("latin1"),
    doctor,
  };
  assert.match(outputs.edge, /socket refused.*api_key/);
  assert.match(outputs.edge, /socket admitted.*api_key/);
  assert.match(outputs.spans, /edge connect/);
  assert.match(outputs.doctor, /token_missing/);
  for (const [name, text] of Object.entries(outputs)) {
    assert.deepEqual(text.split("\n").filter((line) => line.includes(secret)), [], name);
  }
});
