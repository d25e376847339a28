// The npm package of clients/node, packed and used outside the checkout.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Client as Browser, versions } from "../lib/client.mjs";
import { addresses, Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";

const repository = fileURLToPath(new URL("../../..", import.meta.url));
const modules = path.join(repository, "clients/node/node_modules");
const [folder, empty] = [1, 2].map(() => mkdtempSync(path.join(tmpdir(), "skein-package-")));
const app = path.join(folder, "app");
const require = createRequire(path.join(app, "index.js"));
const exec = async (program, args, cwd = app) => (await promisify(execFile)(program, args, { cwd })).stdout;

const [handler] = await addresses(1);
const fleet = new Fleet({
  routers: 1,
  edges: 1,
  config: `
connect: open
token_secrets: ${keyFile}
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 1}}
  - {topics: "presence:*", join: open, push: relay, presence: {key: params.user_id, meta: [status]}}
  - {topics: "asked:*", join: handler, push: relay, handler: "${handler}"}
`,
});
let backend, browser, server;

before(async () => {
  const checkout = path.join(folder, "checkout"); // a copy, because npm adds files while it packs
  for (const part of ["clients/node", "proto/skein"]) {
    cpSync(path.join(repository, part), path.join(checkout, part), { recursive: true, filter: (file) => file !== modules });
  }
  const archive = await exec("npm", ["pack", "--silent", "--pack-destination", folder], path.join(checkout, "clients/node"));
  rmSync(checkout, { recursive: true });
  const installed = path.join(app, "node_modules/@skein-mesh/server");
  mkdirSync(installed, { recursive: true });
  await exec("tar", ["xf", path.join(folder, archive.trim()), "--strip-components=1"], installed);
  symlinkSync(modules, path.join(folder, "node_modules"));

  const { Client, handlerService } = require("@skein-mesh/server");
  const grpc = require("@grpc/grpc-js");
  server = new grpc.Server();
  server.addService(handlerService, { join: (_, done) => done(null, { rejection: { reason: "closed today" } }) });
  await promisify(server.bindAsync.bind(server))(handler, grpc.ServerCredentials.createInsecure());
  await fleet.start();
  backend = new Client([fleet.routers[0].grpc]);
  browser = new Browser(versions["1.8.16"], fleet.edges[0].socket, { params: { token: sign({ sub: "ada" }) } });
});
after(async () => {
  browser?.close();
  backend?.close();
  server?.forceShutdown();
  await fleet.stop();
  for (const made of [folder, empty]) rmSync(made, { recursive: true });
});

const imports = 'import { Client } from "@skein-mesh/server";';
const requires = 'const { Client } = require("@skein-mesh/server");';
const program = `
const skein = new Client([process.argv[2]]);
skein.publish("room:1", "e", { from: process.argv[1] }).then(() => skein.history("room:1")).then(({ messages: [last] }) => {
  console.log(last.payload.from === process.argv[1], Number(last.published) > 1e12);
  skein.close();
});`;

for (const [name, head] of [["app.mjs", imports], ["app.cjs", requires]]) {
  for (const [format, bundle] of [[], ["cjs", "bundle.cjs"], ["esm", "bundle.mjs"]]) {
    test(`${name} publishes${bundle ? ` as ${bundle}` : ""}`, async () => {
      const source = path.join(app, name);
      const outfile = bundle && path.join(empty, bundle);
      writeFileSync(source, head + program);
      if (bundle) assert.deepEqual(require("esbuild").buildSync({ entryPoints: [source], bundle: true, platform: "node", format, outfile }).warnings, []);
      assert.equal(await exec("node", ["--no-experimental-require-module", outfile ?? source, fleet.routers[0].grpc]), "true true\n");
    });
  }
}

test("the types work with module node16", async () => {
  const files = ["app.cts", "app.mts"];
  for (const file of files) writeFileSync(path.join(app, file), `${imports}${program}\n// @ts-expect-error\nskein.online(1);`);
  assert.equal(await exec(path.join(modules, ".bin/tsc"), ["--noEmit", "--strict", "--module", "node16", "--types", "node", ...files]), "");
});

test("a handler needs only the package", async () => {
  await assert.rejects(browser.join("asked:1"), /closed today/);
  browser.socket.channels[0].leave(); // it would join again
  const file = require.resolve("@skein-mesh/server/proto/skein/handler/v1/handler.proto");
  const loaded = require("@grpc/proto-loader").loadSync(file, { includeDirs: [path.join(file, "../../../..")] });
  assert.deepEqual(Object.keys(loaded["skein.handler.v1.ChannelHandler"]), Object.keys(require("@skein-mesh/server").handlerService));
});

test("a backend lists, counts and watches online users", async () => {
  const changes = backend.watchPresences("presence:1");
  assert.deepEqual((await changes.next()).value, { state: true, joins: [], leaves: [] });
  const ada = await browser.join("presence:1", [], { user_id: "ada", status: "busy" });
  const { joins } = (await changes.next()).value;
  assert.deepEqual(joins.map(({ key, meta }) => [key, meta]), [["ada", { status: "busy" }]]);
  assert.deepEqual(await backend.listPresences("presence:1"), joins);
  assert.deepEqual(await backend.countPresences(["presence:1"]), [{ topic: "presence:1", presences: 1, keys: 1 }]);
  assert.deepEqual(await backend.online(["ada", "bob"]), ["ada"]);
  await assert.rejects(backend.online("ada"), TypeError);
  await ada.leave();
  assert.deepEqual((await changes.next()).value, { state: false, joins: [], leaves: joins });
  await changes.return();
});

test("a backend that is busy for five seconds keeps its connection", async () => {
  const interruptions = [];
  const messages = backend.subscribe({
    topics: ["room:busy"],
    onInterrupted: (error) => interruptions.push(error),
    onSubscribed: () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5000);
      return backend.publish("room:busy", "done");
    },
  });
  assert.equal((await messages.next()).value.event, "done");
  assert.deepEqual(interruptions, []);
  await messages.return();
});
