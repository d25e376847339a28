// All reasons why Skein closes a connection. In each case, phoenix.js must reconnect with its
// default delays, join the channel again, and receive new messages.
//
// docs/reference/close-codes.md lists them. A test checks that each code has a case.
//
// Over long-poll, phoenix.js derives the code from the HTTP status: 1011 for 500 and for a
// rejected POST, 1008 for 403, and 3410 for a GET that returns 410. Over WebSocket, an edge
// rejects additional connections of an address before the upgrade, which clients report as
// 1006. It uses 1008 if several connect at the same moment. In both cases, clients retry until
// the edge accepts them.
//
// There is one exception, also with Phoenix. After a kick, or a pause between polls that is
// too long, a poll returns 410. Then phoenix.js before 1.8.2 opens a new session, but does not
// join its channels again.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { Client, versions } from "../lib/client.mjs";
import { Fleet, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually, within } from "../lib/wait.mjs";

const key = path.join(scratch("closes"), "key");
before(() => run("skein", ["keys", "token", "--out", key]));

const perAddress = 30; // more than one test needs, including the remaining connections of earlier tests
const flags = [
  "--drain-delay", "0s", "--outbox-bytes", "16KiB", "--send-buffer", "8KiB", "--sockets-per-ip", `${perAddress}`, "--connect", "open", "--token-secrets", key, "--longpoll-window", "2s",
  "--mounts", "[{path: /strict, idle_timeout: 1s, longpoll_window: 1s}, {path: /small, longpoll_window: 2s, max_frame_size: 4KiB, max_fragmented_message_size: 4KiB}, {path: /private, connect: token}, {path: /patient, longpoll_window: 60s}]",
];

// More data than an edge and the kernel buffer for a socket.
const flood = { text: "x".repeat(60_000) };
const floods = 120;

// Reasons why the first edge closes the connection of a client, with the close code of a
// WebSocket.
const endings = [
  {
    name: "the edge drains", code: 1012,
    async end({ edge }) {
      await edge.restart("SIGTERM");
    },
  },
  {
    name: "the edge is killed", code: 1006,
    async end({ edge }) {
      await edge.restart("SIGKILL");
    },
  },
  {
    name: "the user is kicked", code: 1001, mount: "/private",
    async end({ user, fleet }) {
      await run("skein", ["kick", "--user", user, "--router", fleet.routers[0].grpc]);
    },
  },
  {
    name: "it is idle for too long", code: 1002, mount: "/strict",
    end({ client: { socket } }) {
      // Pings keep the next connection open. Frequent heartbeats would have a short timeout, too.
      socket.onOpen(() => {
        const connection = socket.conn;
        const pings = setInterval(() => connection.ping(), 100);
        connection.once("close", () => clearInterval(pings));
      });
    },
  },
  {
    name: "it sends a frame that is not masked", code: 1002,
    end({ client }) {
      client.socket.conn._socket.write(Uint8Array.of(0x81, 1, 0x61));
    },
  },
  {
    name: "it sends text that is not UTF-8", code: 1007,
    end({ client }) {
      client.socket.conn.send(Uint8Array.of(0xff), { binary: false });
    },
  },
  {
    name: "it sends a frame that is too large", code: 1009, mount: "/small",
    end({ member }) {
      member.channel.push("big", { text: "x".repeat(5000) });
    },
  },
  {
    name: "it does not speak Phoenix's protocol", code: 1011,
    end({ client }) {
      client.socket.conn.send("hello");
    },
  },
  {
    name: "it reads too slowly", code: 1013,
    async end({ client, speaker, witness }) {
      let passed = 0;
      (await witness()).channel.on("flood", () => passed++);
      client.socket.conn.pause();
      const began = Date.now();
      for (let sent = 1; sent <= floods; sent++) {
        await speaker.push("flood", flood);
        await eventually("the edge has received all messages, including those for the client", () => passed === sent);
      }
      client.socket.conn.resume(); // reads the data in the kernel, and the close frame
      if (Date.now() - began > 4000) return "1013 or 1006"; // an edge waits 5 s for the close frame of the client
    },
  },
];

// The same for a long-poll session at the first edge.
const pollEndings = [
  { ...endings[0], code: 1011 },
  { ...endings[1], code: 1011 },
  { ...endings[2], code: 3410, since: "1.8.2" },
  {
    name: "its computer slept", code: 3410, mount: "/strict", since: "1.8.2",
    end({ client }) {
      const connection = client.socket.conn;
      const poll = connection.poll.bind(connection);
      connection.poll = () => {
        connection.poll = poll;
        setTimeout(poll, 3000); // a session waits 1.5 s for the next poll
      };
    },
  },
  { ...endings[6], name: "it sends a request that is too large", code: 1011 },
  { ...endings[7], code: "1011 or 3410" },
  {
    name: "it polls too slowly", code: 1011, mount: "/patient",
    async end({ client, speaker, witness }) {
      let passed = 0;
      (await witness()).channel.on("flood", () => passed++);
      const connection = client.socket.conn;
      const poll = connection.poll.bind(connection);
      const stopped = new Promise((resolve) => (connection.poll = resolve));
      await speaker.push("flood", {}); // the pending poll returns it
      await within("the client wants to poll again", stopped);
      for (let sent = 2; sent <= 5; sent++) {
        await speaker.push("flood", flood);
        await eventually("the edge has received all messages, including those for the client", () => passed === sent);
      }
      connection.poll = poll;
      poll();
    },
  },
];

test("each close code of the documentation has a case", () => {
  const text = readFileSync(new URL("../../../docs/reference/close-codes.md", import.meta.url), "utf8");
  const documented = [...text.matchAll(/^\| (1\d{3}) \|/gm)].map(([, code]) => Number(code));
  const tested = [1000, 1008, ...endings.map(({ code }) => code)]; // 1000: no test may see it; 1008: see full
  assert.ok(documented.length > 0);
  assert.deepEqual(documented.filter((code) => !tested.includes(code)), []);
});

/** comesBack waits until the client, whose connection ends with code, is as it was. */
async function comesBack({ client, member, speaker }, code) {
  await eventually("the client detects the closed connection", () => client.closes.length > 0);
  assert.match(`${code}`, RegExp(`\\b${client.closes[0]}\\b`));
  await eventually("the channel is joined again", () => member.joins > 1 && member.channel.state === "joined");
  assert.ok(client.opens > 1 && client.socket.isConnected());
  await speaker.push("after", { all: "is well" });
  assert.deepEqual(await member.sees(1), [["after", { all: "is well" }]]);
  assert.ok(!client.closes.includes(1000), `closed with ${client.closes}: old clients do not reconnect after 1000`);
}

/**
 * heartbeat waits for the reply to a heartbeat. An edge counts a connection after it has
 * accepted the upgrade, so an open connection may not be counted yet.
 */
async function heartbeat(socket) {
  await once(socket, "open");
  socket.send(JSON.stringify([null, "1", "phoenix", "heartbeat", {}]));
  await once(socket, "message");
}

let rooms = 0;

/**
 * setting is a client with a channel on the first edge, and one on the second who
 * speaks there. A witness joins the channel on the first edge.
 */
async function setting(t, fleet, phoenix, { url = fleet.edges[0].url, mount = "/socket", transport = WebSocket } = {}) {
  const room = `room:closes:${++rooms}`;
  const user = `user-${rooms}`;
  const token = (await run("skein", ["token", "make", "--key", key, "--sub", user])).trim();
  const connect = (to, options) => {
    const client = new Client(phoenix, to, options);
    t.after(() => client.close());
    return client;
  };
  const client = connect(`${url.replace("http", "ws")}${mount}`, { transport, params: { token } });
  const member = await client.join(room, ["after"]);
  const speaker = await connect(fleet.edges[1].socket).join(room);
  const witness = () => connect(fleet.edges[0].socket).join(room);
  return { client, member, speaker, witness, user, fleet, edge: fleet.edges[0] };
}

// Each group has its own fleet, so that the groups can run in parallel. The engine does not
// affect long-poll.
const groups = [["WebSocket", "auto"], ["WebSocket", "portable"], ["long-poll", "auto"]];
describe("closes", { concurrency: true }, () => groups.forEach(([over, engine]) => {
  describe(`over ${over}, engine ${engine}`, { concurrency: 1 }, () => {
    const fleet = new Fleet({ routers: 1, presence: 0, edge: [...flags, "--engine", engine] });
    let serving = 0;
    const balancer = new Proxy(() => [fleet.edges[serving].host], { webSockets: true });
    before(async () => {
      await fleet.start();
      await balancer.start();
    });
    after(async () => {
      await balancer.stop();
      await fleet.stop();
    });

    // elsewhere stops the first edge. Its client reconnects to the second edge through the
    // load balancer.
    async function elsewhere(signal) {
      serving = 1;
      await fleet.edges[0].stop(signal);
    }
    async function restored() {
      await fleet.edges[0].start();
      serving = 0;
    }

    // full connects a client whose address has the maximum number of connections. The edge
    // accepts it after another connection was closed.
    async function full(t, phoenix, options, codes) {
      await fleet.edges[0].restart(); // closes the connections of earlier tests
      const others = Array.from({ length: perAddress }, () => new WebSocket(`${fleet.edges[0].socket}/websocket?vsn=2.0.0`));
      t.after(() => others.forEach((socket) => socket.close()));
      await within("the edge has counted all connections", Promise.all(others.map(heartbeat)));
      const client = new Client(phoenix, fleet.edges[0].socket, options);
      t.after(() => client.close());
      const joining = client.join(`room:closes:${++rooms}`, ["after"]);
      await eventually("the client was rejected twice", () => client.closes.length > 1);
      others[0].close();
      const member = await joining;
      await member.push("after", {});
      await member.sees(1);
      // Before it polls again, version 1.7 reports a second close without a code, which a CloseEvent shows as 0.
      const seen = client.closes.filter((code) => code !== 0);
      assert.deepEqual(seen.filter((code) => !codes.includes(code)), []);
    }

    for (const [version, phoenix] of Object.entries(versions)) {
      if (over === "WebSocket") describe(`phoenix ${version}`, () => {
        for (const { name, code, mount, end } of endings) {
          test(`${code}: ${name}`, async (t) => {
            const all = await setting(t, fleet, phoenix, { mount });
            await comesBack(all, (await end(all)) ?? code);
          });
        }

        for (const [signal, code] of [["SIGTERM", 1012], ["SIGKILL", 1006]]) {
          test(`${code}: ${signal}, with a load balancer that has another edge`, async (t) => {
            const all = await setting(t, fleet, phoenix, { url: balancer.url });
            await elsewhere(signal);
            t.after(restored);
            await comesBack(all, code);
            assert.deepEqual(all.client.closes, [code], "the connection must close only once");
          });
        }

        test("1006 or 1008: its address has too many sockets, until one is closed", (t) => full(t, phoenix, { transport: WebSocket }, [1006, 1008]));
      });

      if (over === "long-poll") describe(`phoenix ${version}`, () => {
        // The oldest version needs XMLHttpRequest; later ones use fetch.
        before(() => version.startsWith("1.7.") && (globalThis.XMLHttpRequest = XMLHttpRequest));
        after(() => delete globalThis.XMLHttpRequest);
        const poll = { transport: phoenix.LongPoll };

        for (const { name, code, mount, end, since } of pollEndings) {
          if (since && version.startsWith("1.7.")) {
            test(`${name}: it continues without its channels, as with Phoenix`, async (t) => {
              const all = await setting(t, fleet, phoenix, { mount, ...poll });
              await end(all);
              await eventually("another session", () => all.client.opens > 1);
              assert.deepEqual([all.client.closes, all.member.channel.state, all.member.joins], [[], "joined", 1]);
            });
            continue;
          }
          test(`${code}: ${name}`, async (t) => {
            const all = await setting(t, fleet, phoenix, { mount, ...poll });
            await comesBack(all, (await end(all)) ?? code);
          });
        }

        test("1008: its address has too many connections, until one is closed", (t) => full(t, phoenix, poll, [1008]));

        for (const signal of ["SIGTERM", "SIGKILL"]) {
          test(`1011: ${signal}, with a load balancer that has another edge`, async (t) => {
            const all = await setting(t, fleet, phoenix, { url: balancer.url, ...poll });
            await elsewhere(signal);
            t.after(restored);
            await comesBack(all, 1011);
          });
        }
      });
    }
  });
}));
