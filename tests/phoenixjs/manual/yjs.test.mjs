// Runs the code of docs/yjs.md as it is printed.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import WebSocket from "ws";
import * as Y from "yjs";
import { SkeinClient } from "../../../clients/js/index.js";
import { handlerService } from "../../../clients/node/index.js";
import { addresses, Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const grpc = createRequire(new URL("../../../clients/node/", import.meta.url))("@grpc/grpc-js");
const [handler] = await addresses(1);
const page = readFileSync(new URL("../../../docs/yjs.md", import.meta.url), "utf8").replaceAll("127.0.0.1:50051", handler);
const [config, backend, frontend] = [...page.matchAll(/```\w+\n(.*?)```/gs)].map((match) => match[1]);
const run = (code, scope, result) => new Function(...Object.keys(scope), `${code.replace(/^import .*$/gm, "")}\nreturn ${result}`)(...Object.values(scope));

test("documents converge through edits offline, a failing store, a killed edge and a lost history", async (t) => {
  const rows = [];
  let failures = 0;
  const store = {
    async add(topic, update) {
      if (failures > 0 && failures--) throw new Error("the store is down");
      rows.push(update);
    },
    list: async () => rows,
  };
  const mayEdit = async (user, topic) => user === "ada" && topic === "doc:1";
  const scope = { grpc, handlerService, Y, store, mayEdit, console: { error() {} } };
  const { server, load } = run(backend, scope, "{ server, load }");
  let loads = true;
  const fetch = async (url, { cache }) => {
    assert.equal(cache, "no-store");
    return new Response(await load(url.match(/^\/documents\/(.*)\?_=\d+$/)[1]), { status: loads ? 200 : 500 });
  };
  const share = run(frontend, { Y, fetch }, "share");
  const fleet = new Fleet({ routers: 1, presence: 0, edges: 2, config: config.replace("token.key", keyFile) });
  const [users, errors] = [[], []];
  t.after(() => {
    for (const { client } of users) client.close();
    server.forceShutdown();
    return fleet.stop();
  });
  await fleet.start();
  const open = (edge) => {
    const options = { transport: WebSocket, getToken: () => sign({ sub: "ada" }), onError() {} };
    const [client, doc] = [new SkeinClient(edge.socket, options), new Y.Doc()];
    const user = { client, text: doc.getText(), complete: false };
    client.connect();
    user.channel = share(client, "doc:1", doc, (complete) => (user.complete = complete), (error) => errors.push(error));
    users.push(user);
    return user;
  };
  const allShow = (pattern) => eventually(`all documents match ${pattern}`, () => users.every(({ text }) => pattern.test(text) && `${text}` === `${users[0].text}`));

  const [ada, grace] = fleet.edges.map(open);
  await eventually("both have joined", () => users.every(({ complete }) => complete));
  const foreign = ada.client.join("doc:2", { onError() {} });
  await eventually("the rejection", () => foreign.error?.reason === "not your document");
  foreign.leave();

  failures = 1;
  ada.text.insert(0, "Hello world");
  await allShow(/^Hello world$/);
  await assert.rejects(ada.channel.send("update", new Uint8Array([9, 9, 9])), { reason: "the payload is no update of Yjs" });
  await assert.rejects(ada.channel.send("update", { text: "JSON" }), { reason: "the payload is no update of Yjs" });

  await fleet.edges[0].stop("SIGKILL");
  await eventually("Ada knows that she is offline", () => !ada.complete);
  for (let i = 0; i < 6000; i++) { // more than send can queue
    ada.text.insert(ada.text.length, "!");
    await null;
  }
  grace.text.delete(0, 5);
  grace.text.insert(0, "Goodbye");
  await fleet.edges[0].start();
  await allShow(/^Goodbye world!{6000}$/);

  await fleet.routers[0].restart("SIGKILL");
  grace.text.delete(13, 5999);
  loads = false;
  const late = open(fleet.edges[0]); // has only the store
  await eventually("the failed load", () => late.channel.loadError && errors.some(({ message }) => message === "cannot load doc:1: 500"));
  assert.equal(late.complete, false);
  loads = true;
  await allShow(/^Goodbye world!$/);
  await eventually("all are complete", () => users.every(({ complete }) => complete));
  assert.deepEqual(errors.filter(({ name }) => name === "SendError"), []);
});
