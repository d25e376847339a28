// Sends a message between two tabs of the demo, and opens the dashboard: node first-visit.mjs URL

import assert from "node:assert/strict";
import { Browser } from "../lib/browser.mjs";

const url = process.argv[2];
const browser = await new Browser().start();
try {
  const [first, second] = [await browser.tab(url), await browser.tab(url)];
  await first.say("hello from the first tab");
  await second.hears("hello from the first tab");
  const dashboard = await browser.page(`${url}/dashboard/`);
  await dashboard.getByText(/\b2 clients\b/).first().waitFor();
  assert.deepEqual(browser.complaints, []);
} finally {
  await browser.stop();
}
