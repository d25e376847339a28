// Runs steps of demo-visit.mjs for tests/compose. Each argument is a step with its addresses, such as
//
//   node demo-visit-main.mjs chat=http://127.0.0.1:4000,http://127.0.0.1:4000 calm=http://127.0.0.1:6002
//
// It prints the names of the processes that each dashboard shows.

import assert from "node:assert/strict";
import { Browser, Tab } from "../lib/browser.mjs";
import { calm, chat, dashboard, loud } from "./demo-visit.mjs";

/** @type {Record<string, RegExp>} */
const headlines = { calm, loud, well: /^All is well\n/, dashboard: /^(?!Loading|No new data|The fleet does not)\w/ };
const browser = await new Browser().startWithoutWindows();
try {
  for (const argument of process.argv.slice(2)) {
    const [step, urls] = argument.split("=");
    if (step === "chat") {
      await (await chat(browser, urls.split(",")))[0].picture(step);
    } else {
      const page = await dashboard(browser, urls, headlines[step]);
      console.log((await page.locator("[data-process]").allTextContents()).join("\n"));
      await page.setViewportSize({ width: 1280, height: 1200 });
      await new Tab(page).picture(step);
    }
  }
  assert.deepEqual(browser.complaints, []);
} finally {
  await browser.stop();
}
