// The settings for production of docs/supabase.md, as a visitor and two users with supabase-js meet them.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createClient } from "@supabase/supabase-js";
import WebSocket from "ws";
import { blocks } from "../lib/blocks.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const [rules] = blocks("docs/supabase.md", "yaml");
const config = rules.replace(/^token_jwks: .*/m, `token_secrets: ${keyFile}`);
const fleet = new Fleet({ routers: 1, edges: 1, config });
before(() => fleet.start());
after(() => fleet.stop());

/** connect returns the client of a user who is a member of some rooms, or that of a visitor. */
async function connect(t, sub, rooms = []) {
  const accessToken = async () => (sub ? sign({ sub, aud: "authenticated", app_metadata: { rooms } }) : null);
  const options = { accessToken, realtime: { transport: WebSocket } };
  const client = createClient(fleet.edges[0].url, "sb_publishable_example", options);
  t.after(() => client.removeAllChannels());
  await client.realtime.setAuth();
  return client;
}

/** subscribe returns a channel, with the result of its join in `status` and its broadcasts in `seen`. */
async function subscribe(client, name, config = {}) {
  const channel = client.channel(name, { config: { broadcast: { ack: true }, ...config } });
  channel.seen = [];
  channel.on("broadcast", { event: "*" }, ({ event, payload }) => channel.seen.push([event, payload]));
  channel.on("presence", { event: "sync" }, () => {});
  channel.subscribe((status) => (channel.status ??= status));
  await eventually(`the reply to the join of ${name}`, () => channel.status);
  return channel;
}

const send = (channel, event, payload = {}) => channel.send({ type: "broadcast", event, payload });

test("a visitor joins nothing, and a user only their own channels", async (t) => {
  for (const [user, allowed] of [[null, []], ["bob", ["lobby", "user:bob", "room:2"]]]) {
    const client = await connect(t, user, [2]);
    for (const name of ["lobby", "user:ada", "user:bob", "room:1", "room:2", "unlisted"]) {
      const { status } = await subscribe(client, name);
      assert.equal(status, allowed.includes(name) ? "SUBSCRIBED" : "CHANNEL_ERROR", `${user} in ${name}`);
    }
  }
});

test("a member sends only cursors, and only under their own name", async (t) => {
  const [ada, bob] = [await connect(t, "ada", [1]), await connect(t, "bob", [1])];
  const reader = await subscribe(ada, "room:1");
  const room = await subscribe(bob, "room:1", { presence: { key: "eve" } });
  const lobby = await subscribe(bob, "lobby");

  assert.equal(await send(lobby, "cursor"), "error");
  assert.equal(await send(room, "message"), "error");
  assert.equal(await send(room, "cursor", { from: "eve" }), "ok");
  await eventually("the cursor", () => reader.seen.length > 0);
  assert.deepEqual(reader.seen, [["cursor", { from: "bob" }]]);

  await room.track({});
  await eventually("Bob is listed", () => reader.presenceState().bob);
  assert.equal(reader.presenceState().eve, undefined);
});
