// The code of docs/live-lists.md, with a scripted edge and a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Window } from "happy-dom";
import { settle } from "../../../clients/js/src/testing/scripted-edge.mjs";
import { ListApp } from "../../../clients/js/src/testing/scripted-list.mjs";
import { Site } from "../../../clients/js/src/testing/scripted-query.mjs";
import { blocks, evaluate } from "../lib/blocks.mjs";

/** recipe runs a block of docs/live-lists.md in a page whose backend responds with a function of the URL. */
async function recipe(t, index, name, respond) {
  const { document } = new Window();
  document.body.innerHTML = "<ul></ul><em></em><button></button>";
  const app = new ListApp(t, null);
  t.mock.method(globalThis, "fetch", async (url) => new Response(respond(url)));
  app.list = evaluate(blocks("docs/live-lists.md", "js")[index], { client: app.client, document }, name)[name];
  await app.accept();
  return { app, document };
}

test("the first list of the manual shows the manual's data", async (t) => {
  const [, load, ...messages] = blocks("docs/live-lists.md", "text")[0].match(/(\[.*\]).*?(\{.*?\}).*?(\{.*?\})/s);
  const { app, document } = await recipe(t, 0, "tickets", () => load);
  const texts = [document.body.textContent];
  for (const payload of messages) {
    app.write(null, null, "tickets:red", "ticket", JSON.parse(payload));
    await app.pass(1000);
    texts.push(document.body.textContent);
  }
  await app.drop();
  assert.deepEqual([...texts, document.body.textContent], ["Printer", "Printer jams", "", "not connected"]);
});

test("the long list of the manual shows older items", async (t) => {
  const respond = (url) => JSON.stringify(Array.from({ length: url.split("=")[1] }, (_, i) => ({ id: i + 1 })));
  const { app, document } = await recipe(t, 1, "messages", respond);
  assert.equal(app.list.items.length, 100);
  document.querySelector("button").click();
  await settle();
  assert.equal(app.list.items.length, 200);
});

test("the list of the manual sends its header", async (t) => {
  const site = new Site(t);
  const fetch = t.mock.method(globalThis, "fetch", async () => Response.json([]));
  evaluate(blocks("docs/live-lists.md", "js")[2], { client: site.client, getAccessToken: async () => "a" });
  await site.pass(100);
  assert.equal(fetch.mock.calls[0].arguments[1].headers.authorization, "Bearer a");
});
