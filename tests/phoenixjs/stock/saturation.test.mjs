// A handler with fewer workers than calls, with real processes. The test counts, and measures no time.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, newest } from "../lib/client.mjs";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

// The application has two workers and one queue. Its connect handler names the tenant in an assign.
const waiting = [], served = [];
let free = 2;
const app = http.createServer(async (request, response) => {
  const call = await json(request);
  let body = request.url === "/connect" ? { user: call.params.user, assigns: { org: call.params.org } } : {};
  if (request.url === "/push") {
    if (free > 0) free--;
    else await new Promise((go) => waiting.push(go));
    await sleep(100);
    served.push({ user: call.caller.user, queue: waiting.length });
    if (waiting.length > 0) waiting.shift()();
    else free++;
    body = { reply: { status: "ok" } };
  }
  response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(body));
}).listen(0, host).unref();
await once(app, "listening");
const handler = `http://${host}:${app.address().port}`;

const fleet = new Fleet({
  routers: 1, presence: 0, edges: 1,
  config: `
connect: handler
connect_handler: ${handler}
handler_calls: 2
tenant_claim: org
namespaces:
  - {topics: "chat:*", join: open, push: handler, handler: "${handler}"}
`,
});
before(() => fleet.start());
after(() => fleet.stop());

test("a flood waits at the router, another tenant passes it, and doctor names the cause", async (t) => {
  const connect = (user, org) => {
    const client = new Client(newest, fleet.edges[0].socket, { params: { user, org } });
    t.after(() => client.close());
    return client;
  };
  const quiet = await connect("bob", "bolt").join("chat:quiet"), loud = [];
  for (let user = 0; user < 30; user++) {
    const client = connect(`user-${user}`, "acme");
    loud.push(...await Promise.all([1, 2, 3, 4].map((n) => client.join(`chat:${n}`))));
  }
  const refusals = [];
  let flooding = true;
  t.after(() => (flooding = false));
  // A router that is in doubt, as on a busy machine, sends pushes without a key. The tests of the scheduler have those.
  let keys = 0;
  const flood = ({ channel }) => flooding && channel.push("m", { _skein: { key: `key-${keys++}` } })
    .receive("ok", () => flood({ channel }))
    .receive("error", (refusal) => refusals.push(refusal));
  loud.forEach(flood);

  await eventually("a push is refused", () => refusals.length > 0, 30_000);
  assert.ok(refusals.some((r) => r.reason === "overloaded" && r.retry_after_ms > 0), JSON.stringify(refusals));
  const short = () => served.length >= 40 && served.slice(-40).every(({ queue }) => queue < 15);
  await eventually("the queue of the application stays short after its first peak", short, 60_000);
  const first = served.length;
  await quiet.push("m", {});
  const ahead = served.slice(first).findIndex(({ user }) => user === "bob");
  assert.ok(ahead < 20, `${ahead} calls of the flood went first`);

  const report = await run("skein", ["doctor", "--router", fleet.routers[0].grpc, "--for", "0s"]).catch((error) => error.message);
  assert.match(report, /Note handler-saturated/);
  assert.match(report.replace(/\s+/g, " "), /tenant "acme"/);
  assert.doesNotMatch(report, /handler-down/);
});
