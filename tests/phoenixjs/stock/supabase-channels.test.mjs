// Private channels and the limits of the dialect, with the complete client of Supabase.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createClient } from "@supabase/supabase-js";
import WebSocket from "ws";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({
  routers: 1,
  config: `
connect: open
token_secrets: ${keyFile}
mounts: [{path: /realtime/v1}]
namespaces: [{topics: "realtime:*", join: open, push: relay, dialect: supabase, history: {size: 10}}]
`,
});
const clients = [];
before(() => fleet.start());
after(async () => {
  await Promise.all(clients.map((client) => client.removeAllChannels()));
  await fleet.stop();
});

/** connect signs a user in if it gets claims. A stand-in responds for Supabase Auth. */
async function connect(key, vsn, claims) {
  const client = createClient(fleet.edges[clients.length % 2].url, key, {
    realtime: { transport: WebSocket, vsn },
    auth: { autoRefreshToken: false, persistSession: false },
    global: { fetch: async () => Response.json({ access_token: sign(claims), refresh_token: "r", expires_in: 3600, user: { id: claims.sub } }) },
  });
  clients.push(client);
  if (claims) assert.ifError((await client.auth.signInAnonymously()).error);
  return client;
}

async function subscribe(client, name, config = {}, prepare = () => {}) {
  const channel = Object.assign(client.channel(name, { config: { ...config, broadcast: { ack: true, ...config.broadcast } } }), { seen: [] });
  channel.on("broadcast", { event: "e" }, ({ payload }) => channel.seen.push(payload)).on("presence", { event: "sync" }, () => {});
  prepare(channel);
  channel.subscribe((status, error) => (channel.status = error?.message ?? status));
  await eventually(`the reply to the join of ${name}`, () => channel.status && !/unavailable|socket closed/.test(channel.status));
  return channel;
}

async function sees(channel, want) {
  await eventually(`${want.length} broadcasts`, () => channel.seen.length >= want.length);
  assert.deepEqual(channel.seen, want);
}

const send = async (channel, payload) => assert.equal(await channel.send({ type: "broadcast", event: "e", payload }), "ok");
const listed = (channel, want) => eventually(`the list is ${want}`, () => Object.keys(channel.presenceState()).join() === want);

for (const [vsn, key] of [["1.0.0", sign({ role: "anon" })], ["2.0.0", "sb_publishable_test"]]) {
  test(`vsn ${vsn}: a private channel is private until the user signs out`, async () => {
    const name = `room ${vsn}`;
    const topics = [`realtime:${name}`];
    const client = await connect(key, vsn, { sub: "ada", topics });
    const ada = await subscribe(client, name, { private: true, presence: { key: "ada" } });
    const lobby = await subscribe(client, "lobby");
    const eve = await subscribe(await connect(key, vsn), name, { presence: { key: "eve" } });
    for (const claims of [undefined, { sub: "eve" }]) {
      assert.match((await subscribe(await connect(key, vsn, claims), name, { private: true })).status, /^private channel/);
    }
    for (const channel of [ada, eve]) assert.equal(await channel.track({}), "ok");
    await send(ada, [1, 2]);
    await send(eve, { from: "eve" });
    await fleet.publish(`realtime:${name}@private`, "e", { to: "members" });
    await fleet.publish(`realtime:${name}`, "e", { to: "all" });
    await sees(ada, [{ to: "members" }]);
    await sees(eve, [{ to: "all" }]);
    const bob = await subscribe(await connect(key, vsn, { sub: "bob", topics }), name, { private: true, broadcast: { replay: { since: 1 } } });
    await sees(bob, [[1, 2], { to: "members" }]);
    await listed(bob, "ada");
    await listed(eve, "eve");

    await client.auth.signOut();
    await eventually("the private channel is closed", () => ada.status === "CLOSED");
    await listed(bob, "");
    await send(lobby, {});
  });
}

test("what Skein cannot do is refused", async () => {
  const client = await connect("sb_publishable_test", "2.0.0");
  const changes = await subscribe(client, "db", {}, (channel) => channel.on("postgres_changes", { event: "*", schema: "public" }, () => {}));
  assert.equal(changes.status, "postgres_changes is not supported");
  const channel = await subscribe(client, "limits");
  assert.equal(await channel.track({ text: "x".repeat(5000) }), "error");
  for (const type of ["system", "presence_state", "postgres_changes"]) assert.equal(await channel.send({ type, event: "e" }), "error");
});
