// What each kind of client shows of a presence list above its limit, and whom the API reports as online.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createClient } from "@supabase/supabase-js";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { Client, newest, versions } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({
  routers: 1,
  http: true,
  config: `
api_keys: []
supabase: true
sse: true
connect: open
token_secrets: ${keyFile}
namespaces:
  - {topics: "hall", join: open, push: deny, presence: {key: params.id, max_listed: 3}}
  - {topics: "realtime:hall", join: open, push: relay, presence: {max_listed: 3}}
  - {topics: "lobby", join: open, push: deny, presence: {key: params.id}}
  - {topics: "staff", join: token, push: deny, presence: {key: claims.sub}}
  - {topics: "realtime:*", join: open, push: relay}
`,
});
before(() => fleet.start());
after(() => fleet.stop());

const latest = newest;
let sockets = 0;
const nextEdge = () => fleet.edges[sockets++ % 2];

const firstSerializer = {
  encode: (message, done) => done(JSON.stringify(message)),
  decode: (text, done) => done(JSON.parse(text)),
};

function connect(t, phoenix = latest, options = {}) {
  const client = new Client(phoenix, nextEdge().socket, options);
  t.after(() => client.close());
  return client;
}

// Each of these functions joins the hall, and returns a function for the keys that the client shows.

function phoenixList(t, phoenix, options) {
  const channel = connect(t, phoenix, options).socket.channel("hall");
  const presence = new phoenix.Presence(channel);
  channel.join();
  return () => (presence.inPendingSyncState() ? undefined : presence.list((key) => key));
}

function skeinList(t) {
  const client = new SkeinClient(nextEdge().socket, { transport: WebSocket });
  t.after(() => client.close());
  client.connect();
  const channel = client.join("hall");
  return () => (channel.state === "joined" ? channel.presence.map(({ key }) => key) : undefined);
}

/** streamList applies the events of a stream with the functions of phoenix.js. */
function streamList(t) {
  const stop = new AbortController();
  t.after(() => stop.abort());
  let state;

  async function read() {
    const response = await fetch(`${nextEdge().url}/socket/sse?topic=hall`, { signal: stop.signal });
    let rest = "";
    for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop();
      for (const line of lines.filter((line) => line.startsWith("data:"))) {
        const { event, payload } = JSON.parse(line.slice("data:".length));
        if (event === "presence_state") state = payload;
        if (event === "presence_diff" && state) state = latest.Presence.syncDiff(state, payload);
      }
    }
  }
  read().catch((error) => assert.ok(stop.signal.aborted, error));
  return () => state && Object.keys(state);
}

async function subscribe(t, name, { key, vsn, token } = {}) {
  const options = { realtime: { transport: WebSocket, vsn }, accessToken: async () => token };
  const client = createClient(nextEdge().url, "sb_publishable_test", options);
  t.after(() => client.removeAllChannels());
  await client.realtime.setAuth(token);

  const channel = client.channel(name, { config: { private: Boolean(token), presence: { key } } });
  channel.on("presence", { event: "sync" }, () => (channel.synced = true)).subscribe();
  await eventually(`the list of ${name}`, () => channel.synced);
  if (key) assert.equal(await channel.track({}), "ok");
  return channel;
}

/** overflows fills a list beyond its limit of 3, and lets it shrink to that limit. enter returns a way to leave. */
async function overflows(watch, enter) {
  const lists = Object.entries(await watch());
  async function show(keys) {
    for (const [name, list] of lists) {
      await eventually(`${name} shows [${keys}]`, () => list()?.sort().join() === keys, 60_000);
    }
  }

  const leaves = [];
  for (const key of ["a", "b", "c"]) leaves.push(await enter(key));
  await show("a,b,c");

  for (const key of ["d", "e"]) await enter(key);
  await show("");

  await leaves[0]();
  lists.push(...Object.entries(await watch()).map(([name, list]) => [`a late ${name}`, list]));
  await show("");

  await leaves[1]();
  await show("c,d,e");
}

test("a list is empty above its limit, and returns when it fits", async (t) => {
  const watch = () => ({
    ...Object.fromEntries(Object.entries(versions).map(([version, phoenix]) => [version, phoenixList(t, phoenix)])),
    "first serializer": phoenixList(t, latest, { vsn: "1.0.0", ...firstSerializer }),
    "long-poll": phoenixList(t, latest, { transport: latest.LongPoll }),
    stream: streamList(t),
    SkeinClient: skeinList(t),
  });
  await overflows(watch, async (id) => {
    const member = await connect(t).join("hall", [], { id });
    return () => member.leave();
  });
});

test("a list of supabase-js is empty above its limit, and returns when it fits", async (t) => {
  async function list(vsn) {
    const channel = await subscribe(t, "hall", { vsn });
    return () => Object.keys(channel.presenceState());
  }

  const watch = async () => ({ "vsn 1": await list("1.0.0"), "vsn 2": await list("2.0.0") });
  await overflows(watch, async (key) => {
    const channel = await subscribe(t, "hall", { key });
    return () => channel.untrack();
  });
});

async function call(route, body) {
  const request = { method: "POST", body: JSON.stringify(body) };
  const response = await fetch(`http://${fleet.routers[0].http}/v1/presence/${route}`, request);
  return response.ok ? response.json() : {};
}

test("the API reports only verified users as online", async (t) => {
  const token = (sub) => sign({ sub, topics: ["staff", "realtime:team"] });
  const signedIn = (sub) => connect(t, latest, { params: { token: token(sub) } });

  await connect(t).join("lobby", [], { id: "by a guest" });
  await signedIn("eve").join("lobby", [], { id: "by a member" });
  await subscribe(t, "square", { key: "by a Supabase guest" });
  await subscribe(t, "team", { key: "by a Supabase member", token: token("eve") });

  await signedIn("ada").join("staff");
  await signedIn("bob").join("lobby", [], { id: "bob" });
  await subscribe(t, "team", { key: "cy", token: token("cy") });

  const topics = ["lobby", "staff", "realtime:square", "realtime:team@private"];
  const sizes = async () => (await call("count", { topics })).counts?.map(({ keys }) => keys).join();
  await eventually("each key is in its list", async () => (await sizes()) === "3,1,1,2");

  const keys = ["by a guest", "by a member", "by a Supabase guest", "by a Supabase member", "ada", "bob", "cy"];
  assert.deepEqual(await call("online", { keys }), { online: ["ada", "bob", "cy"] });
});
