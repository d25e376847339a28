// The URLs of a token and a list in Chromium, whose caches are full of old responses.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, before, test } from "node:test";
import { Browser } from "../lib/browser.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";

const config = `{token_secrets: ${keyFile}, connect: token, namespaces: [{topics: "user:{sub}", push: deny}]}`;
const fleet = new Fleet({ routers: 1, edges: 1, config });
const browser = new Browser();
before(() => Promise.all([fleet.start(), browser.start()]));
after(() => Promise.all([browser.stop(), fleet.stop()]));

const scripts = {
  "/client.js": readFileSync(new URL("../../../clients/js/index.js", import.meta.url)),
  "/worker.js": `
    onactivate = (event) => event.waitUntil(clients.claim());
    onfetch = (event) => event.respondWith(caches.match(event.request).then((hit) => hit ?? fetch(event.request)));`,
};

for (const cache of ["the HTTP cache", "a service worker", "the HTTP cache of another origin"]) {
  test(`requests pass ${cache}`, async (t) => {
    let user = "ada";
    const methods = new Set();
    const server = createServer(({ method, url }, response) => {
      const [path] = url.split("?");
      const body = { "/token": { token: sign({ sub: user }) }, "/items": [{ id: user }] }[path];
      methods.add(method);
      response.writeHead(200, {
        "content-type": scripts[path] ? "text/javascript" : "text/html",
        "cache-control": "max-age=3600",
        "access-control-allow-origin": "*",
      });
      response.end(scripts[path] ?? JSON.stringify(body ?? "page"));
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    t.after(() => server.close().closeAllConnections());
    const { port } = server.address();
    const origin = cache.includes("origin") ? `http://localhost:${port}` : "";
    const page = await browser.page(`http://127.0.0.1:${port}/`);
    await page.evaluate(async ([origin, hasWorker]) => {
      await (await caches.open("old")).addAll([`${origin}/token`, `${origin}/items`]);
      if (!hasWorker) return;
      await new Promise((resolve) => {
        navigator.serviceWorker.oncontrollerchange = resolve;
        void navigator.serviceWorker.register("/worker.js");
      });
    }, [origin, cache.includes("worker")]);

    user = "bob";
    const result = await page.evaluate(async ([origin, socket]) => {
      const cached = await (await fetch(`${origin}/items`)).json();
      const { SkeinClient } = await import("/client.js");
      const client = new SkeinClient(socket, { expectedUser: "bob", getToken: `${origin}/token` });
      client.connect();
      const list = client.list("user:bob", { event: "item", load: `${origin}/items` });
      await new Promise((resolve) => list.onChange(() => (list.status === "current" || client.refusal) && resolve()));
      return [cached, list.items];
    }, [origin, fleet.edges[0].socket]);
    assert.deepEqual([result, methods], [[[{ id: "ada" }], [{ id: "bob" }]], new Set(["GET"])]);
  });
}
