// Tokens that expire, with authenticate of clients/js and with the lines of the manual.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { SignJWT } from "jose";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { authenticate } from "../../../clients/js/index.js";
import { Member, versions } from "../lib/client.mjs";
import { Fleet, binaries, run } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually } from "../lib/wait.mjs";

globalThis.XMLHttpRequest ??= XMLHttpRequest;
const key = path.join(scratch("tokens"), "key");
execFileSync(path.join(binaries, "skein"), ["keys", "token", "--out", key]);
const secret = readFileSync(key, "utf8").trim();
const fleet = new Fleet({
  routers: 1, presence: 0, edges: 1, config: 'namespaces: [{topics: "*", join: token, push: relay}, {topics: "team:{teams}", join: token, push: relay}]',
  edge: ["--connect", "token", "--token-secrets", key, "--token-leeway", "0s", "--rejection-delay", "0s"],
});
before(() => fleet.start());
after(() => fleet.stop());

/** Issuer is a backend. Its tokens expire soon, until outlive is called. */
class Issuer {
  calls = 0;
  seconds = 8; // a busy machine connects within this time
  claims = {};
  get = async () => {
    this.calls++;
    this.exp = Math.floor(Date.now() / 1000) + this.seconds;
    const text = [{ alg: "HS256" }, { sub: "ada", exp: this.exp, ...this.claims }].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
  };

  outlive() {
    const { exp } = this;
    this.seconds = 3600;
    return eventually("the token has expired", () => Date.now() > exp * 1000 + 100);
  }
}

function open(t, phoenix, options) {
  const socket = new phoenix.Socket(fleet.edges[0].socket, { transport: WebSocket, reconnectAfterMs: () => 50, rejoinAfterMs: () => 50, ...options });
  t.after(() => {
    socket.connect = () => {};
    if (socket.conn) socket.conn.ajax = () => {}; // long-poll has timers that outlast disconnect
    socket.channels.forEach((channel) => channel.leave());
    socket.disconnect();
  });
  return socket;
}

async function join(channel) {
  const member = new Member(channel, []);
  channel.join().receive("ok", () => member.joins++);
  await eventually("the join", () => member.joins);
  return member;
}

/** interrupt breaks the connection, and lets the socket reconnect after a promise. */
async function interrupt(member, offline) {
  const { joins, channel: { socket } } = member;
  const { connect } = socket;
  socket.connect = () => Promise.resolve(offline).then(() => connect.call(socket));
  if (socket.conn.terminate) socket.conn.terminate();
  else socket.conn.ontimeout();
  await eventually("the next join", () => member.joins > joins);
}

const guide = readFileSync(new URL("../../../docs/tokens.md", import.meta.url), "utf8");
const block = (text) => [...guide.matchAll(/```js\n([^]*?)```/g)].map((match) => match[1]).find((code) => code.includes(text));
const lines = block("skein:token_expired");
const ways = {
  async package(create, getToken) {
    const socket = create();
    authenticate(socket, getToken);
    socket.connect();
    return socket.channel("room:1");
  },
  guide: (create, getToken) => new Function("Socket", "freshToken", `return (async () => { ${lines}; return socket.channel("room:1") })()`)(function (_, options) {
    return create(options);
  }, getToken),
};

test("the guide signs a token that allows only its topics", async (t) => {
  const code = block("SignJWT").replace(/^import .*$/gm, "").replace("secret.key", key);
  const token = await new Function("readFileSync", "SignJWT", `return (async () => { ${code}; return token })()`)(readFileSync, SignJWT);
  const socket = open(t, versions["1.8.16"], { authToken: token });
  socket.connect();
  await join(socket.channel("room:1"));
  await new Promise((resolve, reject) => socket.channel("staff").join().receive("error", resolve).receive("ok", reject));
});

describe("a token expires", { concurrency: true }, () => {
  for (const [version, phoenix] of Object.entries(versions)) {
    for (const [name, transport] of Object.entries({ WebSocket, LongPoll: phoenix.LongPoll })) {
      for (const [way, begin] of Object.entries(ways)) {
        test(`before a reconnect: ${way}, ${version}, ${name}`, async (t) => {
          const issuer = new Issuer();
          const member = await join(await begin((options) => open(t, phoenix, { transport, ...options }), issuer.get));
          const replies = [];
          member.channel.on("phx_reply", ({ status }) => replies.push(status));
          await issuer.outlive();
          await eventually("the renewal", () => replies.includes("ok"));
          await interrupt(member);
        });
        test(`while offline: ${way}, ${version}, ${name}`, async (t) => {
          const issuer = new Issuer();
          const member = await join(await begin((options) => open(t, phoenix, { transport, ...options }), issuer.get));
          await interrupt(member, issuer.outlive());
        });
      }
    }
    test(`before the first join: ${version}`, async (t) => {
      const issuer = new Issuer();
      const channel = await ways.package(() => open(t, phoenix), issuer.get);
      await eventually("the socket is open", () => channel.socket.isConnected());
      await issuer.outlive();
      await join(channel);
    });
  }
});

test("authenticate retries after errors and rejected tokens, and keeps a valid token", async (t) => {
  const issuer = Object.assign(new Issuer(), { seconds: 3600 });
  const faults = [() => Promise.reject(new Error("offline")), () => ({ token: "in an object" }), () => "rejected"];
  const [socket, errors] = [open(t, versions["1.8.16"]), []];
  authenticate(socket, () => (faults.shift() ?? issuer.get)(), { onError: (error) => errors.push(error.message) });
  socket.connect();
  await interrupt(await join(socket.channel("room:1")));
  assert.deepEqual(errors, ["offline", "authenticate: getToken must return the token as a string"]);
  assert.equal(issuer.calls, 1);
});

test("disconnect cancels a connect that waits for its token", async (t) => {
  const socket = open(t, versions["1.8.16"]);
  authenticate(socket, new Issuer().get);
  const connecting = socket.connect();
  socket.disconnect();
  await connecting;
  assert.equal(socket.conn, null);
});

describe("the claims change", { concurrency: true }, () => {
  for (const [version, phoenix] of Object.entries(versions)) {
    for (const [name, transport] of Object.entries({ WebSocket, LongPoll: phoenix.LongPoll })) {
      const begin = async (t) => {
        const issuer = Object.assign(new Issuer(), { seconds: 3600, claims: { sub: t.name, teams: ["a"] } });
        const socket = open(t, phoenix, { transport });
        const { refresh } = authenticate(socket, issuer.get);
        socket.connect();
        return { issuer, socket, refresh, member: await join(socket.channel("team:a")) };
      };
      test(`before a join: ${version}, ${name}`, async (t) => {
        const { issuer, socket } = await begin(t);
        issuer.claims.teams.push("b", "c");
        await Promise.all([join(socket.channel("team:b")), join(socket.channel("team:c"))]);
      });
      test(`before a disconnect: ${version}, ${name}`, async (t) => {
        const { issuer, member } = await begin(t);
        await run("skein", ["kick", "--user", issuer.claims.sub, "--router", fleet.routers[0].grpc]);
        await eventually("the next join", () => member.joins > 1);
        assert.ok(issuer.calls > 1);
      });
      test(`before refresh: ${version}, ${name}`, async (t) => {
        const { issuer, socket, refresh, member } = await begin(t);
        issuer.claims.teams = ["b"];
        assert.equal(await refresh(), true);
        await new Promise((resolve, reject) => socket.channel("team:b").join().receive("ok", resolve).receive("error", reject));
        await eventually("the end of the other channel", () => member.errors.length > 0);
      });
    }
  }

  test("never: rejected joins cause few requests", async (t) => {
    const issuer = Object.assign(new Issuer(), { seconds: 3600 });
    const [socket, began] = [open(t, versions["1.8.16"]), Date.now()];
    authenticate(socket, issuer.get);
    socket.connect();
    let rejections = 0;
    for (const team of "abcde") socket.channel(`team:${team}`).join().receive("error", () => rejections++);
    await eventually("many rejections", () => rejections > 100);
    assert.ok(issuer.calls <= 2 + (Date.now() - began) / 1000, `${issuer.calls} requests`);
  });
});
