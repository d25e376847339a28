// Stock clients learn of a router's crash, and miss nothing while they join again.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "@supabase/supabase-js";
import { EventSource } from "eventsource";
import WebSocket from "ws";
import { Client, newest } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const phoenix = newest;
/** The numbers of the topics. The router that crashes owns about half of them. */
const rooms = Array.from({ length: 6 }, (_, n) => n);

/** The handler is down for the first rejoin of each channel. */
const joins = new Map();
const app = createServer(async (request, response) => {
  const { caller } = await json(request);
  const channel = JSON.stringify([caller.connection_id, caller.topic]);
  if (request.url === "/join") joins.set(channel, (joins.get(channel) ?? 0) + 1);

  const isDown = request.url === "/join" && joins.get(channel) === 2;
  response.writeHead(isDown ? 504 : 200, { "content-type": "application/json" }).end("{}");
});

/** @type {Fleet} */
let fleet;
/** @type {(() => unknown)[]} */
const cleanups = [];

before(async () => {
  await once(app.listen(0, "127.0.0.1"), "listening");
  const rules = `join: handler, push: deny, handler: "http://127.0.0.1:${app.address().port}"`;
  const config = `
api_keys: []
sse: true
supabase: true
failure_timeout: 15s
namespaces: [{topics: "room:*", ${rules}}, {topics: "realtime:*", ${rules}}]
`;
  fleet = new Fleet({ routers: 2, edges: 1, http: true, config });
  await fleet.start();
});
after(async () => {
  await Promise.all(cleanups.map((cleanup) => cleanup()));
  await fleet.stop();
  app.close();
});

/** @typedef {{ joins: number, received: number[] }} View */

/** @type {(options: object) => (room: number, view: View) => void} */
function phoenixClient(options) {
  const client = new Client(phoenix, fleet.edges[0].socket, options);
  cleanups.push(() => client.close());
  return (room, view) => {
    const channel = client.socket.channel(`room:${room}`);
    channel.on("m", ({ n }) => view.received.push(n));
    channel.join().receive("ok", () => view.joins++);
  };
}

/** @type {() => (room: number, view: View) => void} */
function supabaseClient() {
  const options = { accessToken: async () => null, realtime: { transport: WebSocket } };
  const client = createClient(fleet.edges[0].url, "key", options);
  cleanups.push(() => client.removeAllChannels());
  return (room, view) => {
    const channel = client.channel(String(room));
    channel.on("broadcast", { event: "m" }, ({ payload }) => view.received.push(payload.n));
    channel.subscribe((status) => status === "SUBSCRIBED" && view.joins++);
  };
}

/** @type {(room: number, view: View) => void} */
function stream(room, view) {
  const source = new EventSource(`${fleet.edges[0].url}/socket/sse?topic=room:${room}`);
  cleanups.push(() => source.close());
  source.addEventListener("m", ({ data }) => view.received.push(JSON.parse(data).payload.n));
  source.addEventListener("open", () => view.joins++, { once: true });
  source.addEventListener("skein:gap", () => view.joins++);
}

/** @type {(n: number) => Promise<void>} */
async function publishToAll(n) {
  const topics = rooms.flatMap((room) => [`room:${room}`, `realtime:${room}`]);
  for (const topic of topics) {
    await eventually(`a publish to ${topic}`, async () => {
      const body = JSON.stringify({ topic, event: "m", payload: { n } });
      const response = await fetch(`http://${fleet.routers[1].http}/v1/publish`, { method: "POST", body });
      await response.text();
      return response.ok;
    });
  }
}

test("each transport joins again after a crash, and keeps receiving although its first rejoin fails", async () => {
  const firstSerializer = {
    vsn: "1.0.0",
    encode: (message, done) => done(JSON.stringify(message)),
    decode: (text, done) => done(JSON.parse(text)),
  };
  const clients = {
    "WebSocket": phoenixClient({}),
    "the first serializer": phoenixClient(firstSerializer),
    "long-poll": phoenixClient({ transport: phoenix.LongPoll }),
    "supabase-js": supabaseClient(),
    "EventSource": stream,
  };
  const groups = Object.entries(clients).map(([name, join]) => {
    const views = rooms.map(() => ({ joins: 0, received: [] }));
    views.forEach((view, room) => join(room, view));
    return { name, views };
  });
  for (const { name, views } of groups) {
    await eventually(`all joins over ${name}`, () => views.every((view) => view.joins > 0));
  }
  for (const view of groups.flatMap(({ views }) => views)) view.joins = 1;

  await fleet.routers[0].stop("SIGKILL");
  const sent = [];
  const rejoins = ({ views }) => views.filter((view) => view.joins > 1).length;
  const hasFailedJoins = () => [...joins.values()].includes(2);
  await eventually("all rejoins", async () => {
    await publishToAll(sent.length);
    sent.push(sent.length);
    await sleep(200);
    return groups.every((group) => rejoins(group) > 0) && !hasFailedJoins();
  });

  for (const group of groups) {
    await eventually(`the last message over ${group.name}`, () => {
      return group.views.every(({ received }) => received.at(-1) === sent.at(-1));
    });
    for (const { received } of group.views) assert.deepEqual(received, sent, group.name);
    assert.ok(rejoins(group) < rooms.length, `${group.name}: the topics of the other router must not rejoin`);
  }
});
