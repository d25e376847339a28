// The section "Render on the server" of docs/react.md, with a server, a real edge and Chromium.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { createRequire } from "node:module";
import path from "node:path";
import { test } from "node:test";
import { buildSync } from "esbuild";
import { blocks } from "../lib/blocks.mjs";
import { Browser } from "../lib/browser.mjs";
import { Fleet, host } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { keyFile, sign } from "../lib/signed.mjs";

const [component, onServer, inBrowser] = blocks("docs/react.md", "jsx").slice(2);
const sources = path.join(import.meta.dirname, "../../../clients/js");

function bundle(contents, options) {
  return buildSync({
    stdin: { contents, loader: "jsx", resolveDir: import.meta.dirname },
    alias: { "@skein-mesh/client": sources, "@skein-mesh/client/react": `${sources}/react.js` },
    nodePaths: [path.join(import.meta.dirname, "../node_modules")],
    jsx: "automatic",
    bundle: true,
    ...options,
  });
}

test("the page has its data before any request, keeps it as text, and becomes live", async (t) => {
  const namespaces = [{ topics: "project:*", join: "open", push: "deny" }];
  const config = JSON.stringify({ check_origin: false, connect: "token", token_secrets: keyFile, namespaces });
  const fleet = new Fleet({ routers: 1, presence: 0, edges: 1, config });
  t.after(() => fleet.stop());
  await fleet.start();

  const outfile = path.join(scratch("server"), "server.cjs");
  bundle(component + onServer, { platform: "node", outfile });
  const { pageOf } = createRequire(import.meta.url)(outfile);
  const app = component + inBrowser.replace("wss://example.com/socket", fleet.edges[0].socket);
  const [script] = bundle(app, { format: "esm", write: false }).outputFiles;

  const hostile = "</script><script>alert(1)</script><!-- é";
  const project = { name: hostile };
  let release;
  const released = new Promise((resolve) => (release = resolve));
  const routes = {
    "/": () => ["text/html", pageOf({ id: 1, project, user: "ada" })],
    "/token": () => ["text/plain", sign({ sub: "ada" })],
    "/app.js": () => ["text/javascript", script.text],
    "/projects/1": () => released.then(() => ["application/json", JSON.stringify(project)]),
  };
  const server = http.createServer(async (request, response) => {
    const [type, body] = (await routes[request.url]?.()) ?? ["text/plain", ""];
    response.writeHead(200, { "content-type": type, "cache-control": "no-store" }).end(body);
  });
  await once(server.listen(0, host), "listening");
  t.after(() => server.close());

  const browser = await new Browser().start();
  t.after(() => browser.stop());
  const url = `http://${host}:${server.address().port}/`;
  const withoutScripts = await browser.page(url, { javaScriptEnabled: false });
  assert.equal(await withoutScripts.locator("h1.stale").textContent(), hostile);

  const requested = new Promise((resolve) => server.on("request", ({ url }) => url === "/projects/1" && resolve()));
  const page = await browser.page(url);
  await requested;
  assert.equal(await page.locator("h1.stale").textContent(), hostile);
  project.name = "Website";
  release();
  assert.equal(await page.locator("h1.current").textContent(), "Website");

  project.name = "Shop";
  await fleet.publish("project:1", "changed", {});
  await page.locator("h1.current", { hasText: "Shop" }).waitFor();
  assert.deepEqual(browser.complaints, []); // React reports a mismatch of the hydration there
});
