// The Node package at an address that accepts connections, and never responds.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { TLSSocket } from "node:tls";
import { Client } from "../../../clients/node/index.js";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";

const config = `namespaces: [{topics: "*", join: open, push: relay}]`;
const fleet = new Fleet({ routers: 1, presence: 0, edges: 0, config });
const folder = scratch("certs");
const read = (name) => readFileSync(path.join(folder, name));
before(async () => {
  await run("skein", ["keys", "certs", "router", "--san", "skein.internal", "--dir", folder]);
  await fleet.start();
});
after(() => fleet.stop());

/** proxy forwards connections to the router, except new ones while mute is set. */
async function proxy(t, { tls, muteBeforeTLS }) {
  const p = { mute: false, served: [], muted: [], closes: [] };
  const server = createServer((raw) => {
    const secure = tls && !(p.mute && muteBeforeTLS);
    const options = { isServer: true, key: read("router.key"), cert: read("router.crt"), ALPNProtocols: ["h2"] };
    const near = (secure ? new TLSSocket(raw, options) : raw).on("error", () => {});
    t.after(() => near.destroy());
    (p.mute ? p.muted : p.served).push(near);
    if (p.mute) {
      p.closes.push(new Promise((resolve) => near.resume().on("close", resolve)));
      return;
    }
    const far = connect(Number(fleet.routers[0].grpc.split(":")[1]), host).on("error", () => {});
    near.on("close", () => far.destroy()).pipe(far).pipe(near);
  });
  await once(server.listen(0, host), "listening");
  t.after(() => server.close());
  const client = new Client([`${host}:${server.address().port}`], {
    timeout: 90_000, tls: tls && { ca: read("ca.crt"), servername: "skein.internal" },
  });
  t.after(() => client.close());
  return Object.assign(p, { server, client });
}

const kinds = {
  "without TLS": {},
  "before the handshake of TLS": { tls: true, muteBeforeTLS: true },
  "after the handshake of TLS": { tls: true },
};

for (const [name, kind] of Object.entries(kinds)) {
  test(`a second connection that is silent ${name} is closed when the first one responds`, async (t) => {
    const p = await proxy(t, kind);
    await p.client.publish("t", "0");
    p.mute = true;
    p.served[0].pause();
    t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 30_000 });
    const published = p.client.publish("t", "1");
    await once(p.server, "connection");
    await once(p.muted[0], "data");
    p.served[0].resume();
    await published;
    await p.closes[0];
    await p.client.publish("t", "2");
    assert.equal(p.served.length, 1);
  });
}

describe("the timeout of a handshake", { concurrency: true }, () => {
  for (const [name, kind] of Object.entries(kinds)) {
    test(`replaces a first connection that is silent ${name}, and spares a working one`, async (t) => {
      const [working, silent] = [await proxy(t, kind), await proxy(t, kind)];
      await working.client.publish("t", "0");
      silent.mute = true;
      const published = silent.client.publish("t", "1");
      await once(silent.server, "connection");
      silent.mute = false;
      await published;
      await silent.closes[0];
      await working.client.publish("t", "2");
      assert.equal(working.served.length, 1);
    });
  }
});
