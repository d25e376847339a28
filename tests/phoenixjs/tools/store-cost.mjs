// Compares two files of clients/js in Chromium: how long they take to store and to restore 10,000 messages, and how
// much of localStorage these need. Usage: node store-cost.mjs RELEASED/clients/js/index.js

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Browser } from "../lib/browser.mjs";
import { storeKinds, storesScript } from "../client/store-page.mjs";

const files = { before: process.argv[2], after: new URL("../../../clients/js/index.js", import.meta.url) };
const runs = Number(process.env.RUNS ?? 3);

/** measure runs in a page. A channel queues at most 5,000 messages, so it uses two. */
async function measure({ version, kind, step }) {
  const { SkeinClient } = await import(`/${version}.js`);
  const client = new SkeinClient("/socket", { expectedUser: "ada", store: await window.stores[kind]("app") });
  const topics = ["room:1", "room:2"];
  const start = performance.now();
  if (step === "restore") {
    await Promise.all(topics.map((topic) => new Promise((resolve) => {
      client.join(topic, { onRestore: ({ payload }) => payload.n === 4999 && resolve() });
    })));
  }
  for (const topic of step === "restore" ? [] : topics) {
    const room = client.join(topic);
    const writes = [];
    for (let n = 0; n < 5000; n++) {
      writes.push(room.enqueue("say", { n, text: "x".repeat(100) }).stored);
      if (step === "one by one") await writes[n];
    }
    await Promise.all(writes);
  }
  const time = performance.now() - start;
  return { time, size: Object.entries(localStorage).flat().join("").length };
}

const server = createServer(({ url }, response) => {
  const file = files[url.slice(1, -3)];
  response.setHeader("content-type", file ? "text/javascript" : "text/html");
  response.end(file ? readFileSync(file) : `<script>${storesScript}</script>`);
}).listen(0, "127.0.0.1");
await once(server, "listening");
const browser = await new Browser().start();

for (const kind of storeKinds) {
  const best = {};
  const note = (row, version, value) => {
    best[row] ??= {};
    best[row][version] = Math.min(best[row][version] ?? Infinity, Math.round(value));
  };
  for (let run = 0; run < runs; run++) {
    for (const version of Object.keys(files)) {
      for (const steps of [["one by one"], ["at once", "restore"]]) {
        const page = await browser.page(`http://127.0.0.1:${server.address().port}`);
        for (const step of steps) {
          await page.reload();
          const { time, size } = await page.evaluate(measure, { version, kind, step });
          note(`${step}, ms`, version, time);
          if (size > 0) note("characters", version, size);
        }
        await browser.closeTabs();
      }
    }
  }
  console.log(kind);
  console.table(best);
}
await browser.stop();
server.close();
