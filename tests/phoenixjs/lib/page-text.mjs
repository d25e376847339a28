// Keeps a page open, and prints its visible text as one line whenever it changes: node page-text.mjs URL
// An exception in the page ends the program. tests/docs compares the text with what the manual promises.

import { setTimeout } from "node:timers/promises";
import { Browser } from "./browser.mjs";

const pause = 500;
const browser = await new Browser().start();
try {
  const page = await browser.page(process.argv[2]);
  for (let last = ""; ; await setTimeout(pause)) {
    const exception = browser.complaints.find((complaint) => complaint.startsWith("exception"));
    if (exception) throw new Error(exception);
    const text = (await page.innerText("body")).replace(/\s+/g, " ");
    if (text !== last) console.log(`text: ${text}`);
    last = text;
  }
} finally {
  await browser.stop();
}
