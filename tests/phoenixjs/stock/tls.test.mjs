// TLS at the edge with other libraries than that of Go: OpenSSL in Node, and BoringSSL in Chromium.

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, test } from "node:test";
import tls from "node:tls";
import WebSocket from "ws";
import { Browser } from "../lib/browser.mjs";
import { Client, versions } from "../lib/client.mjs";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const folder = mkdtempSync(path.join(tmpdir(), "skein-tls-"));
const file = (name) => path.join(folder, name);
const fleet = new Fleet({
  routers: 1, presence: 0, edges: 1,
  edge: ["--public-tls-cert", file("edge.crt"), "--public-tls-key", file("edge.key"), "--send-buffer", "16KiB", "--outbox-bytes", "8MiB"],
});
before(async () => {
  await run("skein", ["keys", "certs", "edge", "--dir", folder, "--san", host]);
  await fleet.start();
});
after(async () => {
  await fleet.stop();
  rmSync(folder, { recursive: true });
});

function open(t, edge, options) {
  class Secure extends WebSocket {
    constructor(url) {
      super(url, { ca: readFileSync(file("ca.crt")), ...options });
    }
  }
  const client = new Client(versions["1.8.16"], `wss://${edge.host}/socket`, { transport: Secure });
  t.after(() => client.close());
  return client;
}

for (const maxVersion of ["TLSv1.2", "TLSv1.3"]) {
  test(`${maxVersion}: a client that stops reading receives everything afterwards`, async (t) => {
    const client = open(t, fleet.edges[0], { maxVersion });
    const reader = await client.join(maxVersion, ["text"]);
    const writer = await open(t, fleet.edges[0], { maxVersion }).join(maxVersion);
    const sent = Array.from({ length: 20 }, (_, i) => ["text", { text: String(i % 10).repeat(i * 3001) }]);
    client.socket.conn.pause();
    for (const message of sent) await writer.push(...message);
    client.socket.conn.resume();
    assert.deepEqual(await reader.sees(sent.length), sent);
    client.socket.conn.close(1000);
    await eventually("the socket is closed", () => client.closes.length > 0);
    assert.deepEqual(client.closes, [1000]);
  });
}

test("a PROXY protocol header precedes TLS", async (t) => {
  const edge = await fleet.addEdge("--proxy-protocol", "--proxy-protocol-from", "127.0.0.0/8");
  const createConnection = ({ port, ca }) => {
    const socket = connect(port, host);
    socket.write("PROXY TCP4 192.0.2.7 192.0.2.1 4711 443\r\n");
    return tls.connect({ socket, host, ca });
  };
  await open(t, edge, { createConnection }).join("proxied");
  assert.match(await run("skein", ["conns", "--router", fleet.routers[0].grpc]), /192\.0\.2\.7/);
});

test("Chromium exchanges a large message and closes cleanly", async (t) => {
  const browser = await new Browser().start();
  t.after(() => browser.stop());
  const page = await browser.page(`https://${fleet.edges[0].host}/readyz`, { ignoreHTTPSErrors: true });
  const result = await page.evaluate((url) => new Promise((resolve) => {
    const socket = new WebSocket(url);
    let received;
    socket.onopen = () => {
      socket.send('["1","1","room","phx_join",{}]');
      socket.send(JSON.stringify(["1", "2", "room", "text", { text: "x".repeat(60_000) }]));
    };
    socket.onmessage = ({ data }) => {
      const [, ref, , event, payload] = JSON.parse(data);
      if (event === "text") received = payload.text.length;
      if (ref === "2") socket.close(1000);
    };
    socket.onclose = ({ code, wasClean }) => resolve({ received, code, wasClean });
  }), `wss://${fleet.edges[0].host}/socket/websocket?vsn=2.0.0`);
  assert.deepEqual(result, { received: 60_000, code: 1000, wasClean: true });
});
