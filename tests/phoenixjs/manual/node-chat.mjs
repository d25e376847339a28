// Uses the page of examples/node-chat as two users: node node-chat.mjs URL

import assert from "node:assert/strict";
import { Browser } from "../lib/browser.mjs";

const browser = await new Browser().start();
try {
  const [ada, bob] = [await enter("page_ada"), await enter("page_bob")];
  for (const page of [ada, bob]) await page.locator("#people", { hasText: "page_ada" }).filter({ hasText: "page_bob" }).waitFor();
  await say(ada, "hello from the page");
  await bob.locator("#said li", { hasText: "page_ada: hello from the page" }).waitFor();
  await say(ada, "spam");
  await ada.locator("#problem", { hasText: "banned word" }).waitFor();
  await explainsMistakes();
  await survivesOutage();
  assert.deepEqual(browser.complaints, []);
} finally {
  await browser.stop();
}

/** explainsMistakes checks that the page says what is wrong with a message before a join, and with a name. */
async function explainsMistakes() {
  const page = await browser.page(process.argv[2]);
  await say(page, "too early");
  await page.locator("#problem", { hasText: "join a room first" }).waitFor();
  await page.fill("#name", "Ada");
  await page.press("#name", "Enter");
  await page.locator("#problem", { hasText: "1 to 20 characters" }).waitFor();
  await page.close();
}

/** survivesOutage checks that a page keeps its name through a temporary error of the join. */
async function survivesOutage() {
  const page = await browser.page(process.argv[2]);
  let socket;
  let failing = false;
  await page.routeWebSocket(/websocket/, (near) => {
    const far = near.connectToServer();
    socket = near;
    near.onMessage((frame) => {
      const [joinRef, ref, topic, event] = JSON.parse(frame);
      if (!failing || event !== "phx_join") return far.send(frame);
      near.send(JSON.stringify([joinRef, ref, topic, "phx_reply", { status: "error", response: { reason: "unavailable" } }]));
    });
  });
  await page.reload();
  await page.fill("#name", "page_ken");
  await page.press("#name", "Enter");
  await page.locator("#people", { hasText: "page_ken" }).waitFor();
  failing = true;
  await socket.close({ code: 1012 });
  await page.locator("#problem", { hasText: "unavailable" }).waitFor();
  failing = false;
  await page.locator("#problem:empty").waitFor({ state: "attached" });
  await say(page, "back again");
  await page.locator("#said li", { hasText: "page_ken: back again" }).waitFor();
}

async function enter(name) {
  const page = await browser.page(process.argv[2]);
  await page.fill("#name", name);
  await page.press("#name", "Enter");
  return page;
}

async function say(page, text) {
  await page.fill("#text", text);
  await page.press("#text", "Enter");
}
