// The configuration of docs/tenants.md with real processes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { Client, newest } from "../lib/client.mjs";
import { Fleet, run } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

globalThis.XMLHttpRequest = XMLHttpRequest;
const phoenix = newest;

const manual = readFileSync(new URL("../../../docs/tenants.md", import.meta.url), "utf8");
const [rules, turns, , devices] = [...manual.matchAll(/```yaml\n(.*?)```/gs)].map(([, text]) => text);
const configWith = (more) => `${more}\nsse: true\n${turns}${rules.replace(/token_secrets: .*/, `token_secrets: [${keyFile}]`)}${devices.replace("namespaces:\n", "")}`;

const fleet = new Fleet({ routers: 1, edges: 1, config: configWith("") });
before(() => fleet.start());
after(() => fleet.stop());

async function reload(config) {
  const { args } = fleet.edges[0];
  writeFileSync(args[args.indexOf("--config") + 1], config);
  await run("skein", ["config", "reload", "--router", fleet.routers[0].grpc]);
}

function connect(t, claims, transport = WebSocket) {
  const client = new Client(phoenix, fleet.edges[0].socket, { transport, params: { token: sign({ tenant: "acme", ...claims }) } });
  t.after(() => client.close());
  return client;
}

const url = (transport, claims) => `${fleet.edges[0].url}/socket/${transport}?vsn=2.0.0&token=${sign({ tenant: "acme", ...claims })}`;

/** knock returns an open socket, or the response that refuses it. */
function knock(t, sub) {
  const ws = new WebSocket(url("websocket", { sub })).on("error", () => {});
  t.after(() => ws.terminate());
  return new Promise((resolve) => ws.on("open", () => resolve(ws)).on("unexpected-response", (_, response) => resolve(response)));
}

test("a client joins only the topics of its tenant", async (t) => {
  const client = connect(t, { sub: "ada" });
  await client.join("chat:acme:general");
  await assert.rejects(client.join("chat:globex:general"), { response: { reason: "not allowed for this user" } });
});

test("devices push and are listed, and receive nothing", async (t) => {
  const topic = "fleet:acme";
  const rights = { push: [topic] };
  const desk = await connect(t, { sub: "desk", topics: [topic] }).join(topic, ["position"]);
  const listed = await connect(t, { sub: "map", topics: [topic] }).join(topic, ["presence_diff"]);
  await fleet.publish(topic, "position", { before: true });

  await assert.rejects(connect(t, { sub: "ada" }).join(topic), { response: { reason: "not allowed by token" } });

  const received = [];
  const vans = [];
  for (const transport of [WebSocket, phoenix.LongPoll]) {
    const client = connect(t, { sub: transport.name, ...rights }, transport);
    client.socket.onMessage(({ event, payload }) => received.push(event === "phx_reply" ? JSON.stringify(payload.response) : event));
    vans.push(await client.join(topic, [], { _skein: { since: null } }));
  }
  const stream = await fetch(`${url("sse", { sub: "stream", ...rights })}&topic=${topic}`);
  const events = stream.text();
  for (const van of vans) await van.push("position", { lat: 52.5 });
  await desk.sees(3);
  await eventually("all are listed", () => ["WebSocket", "LongPoll", "stream"].every((key) => listed.seen.some(([, diff]) => diff.joins[key])));

  await reload(configWith("max_joins: 99")); // another option changes nothing for them
  await fleet.publish(topic, "position", { after: true });
  await desk.sees(4);
  await reload(configWith("").replace("push_only_clients: true", "push_only_clients: false"));
  await eventually("the channels end", () => vans.every((van) => van.errors.length > 0));
  assert.deepEqual(received.filter((what) => !["{}", "phx_error", '{"reason":"not allowed by token"}'].includes(what)), []);
  assert.deepEqual((await events).match(/^event: .*/gm), ["event: skein:joined", "event: skein:disconnected"]);
});

test("a user has a limited number of connections, and a dead one gives up its place", async (t) => {
  const first = await knock(t, "eve");
  await reload(configWith("max_connections_per_user: 2")); // counts the open one
  const second = await knock(t, "eve");
  assert.ok(second instanceof WebSocket);

  const [socket, poll, stream] = await Promise.all([knock(t, "eve"), fetch(url("longpoll", { sub: "eve" })), fetch(`${url("sse", { sub: "eve" })}&topic=chat:acme:1`)]);
  assert.deepEqual([socket.statusCode, poll.status, stream.status], [429, 429, 429]);
  for (const body of [await json(socket), await poll.json(), await stream.json()]) assert.equal(body.reason, "too many connections");
  assert.ok((await knock(t, "bob")) instanceof WebSocket);
  assert.deepEqual([first.readyState, second.readyState], [WebSocket.OPEN, WebSocket.OPEN]);

  first.pause(); // like a phone that has changed its network
  assert.ok((await knock(t, "eve")) instanceof WebSocket);
  first.resume();
  const [code, reason] = await once(first, "close");
  assert.deepEqual([code, String(reason), second.readyState], [1008, "replaced by a newer connection", WebSocket.OPEN]);

  const crowd = await Promise.all(Array.from({ length: 10 }, () => knock(t, "mallory")));
  await eventually("two remain", () => crowd.filter((ws) => ws.readyState === WebSocket.OPEN).length === 2);
});
