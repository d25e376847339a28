// Prints what an overload costs an app and its pages, and how long they need to recover, in simulated time.
// The argument is the folder clients/js of another checkout, and the default is this one's.

import { pathToFileURL } from "node:url";
import { simulate } from "../../../clients/js/src/testing/simulated-pages.mjs";

const client = process.argv[2] ? pathToFileURL(process.argv[2]) : "../../../clients/js";
const { Refetcher } = await import(`${client}/src/live/refetcher.js`);

const minute = 60_000;
const longestRecovery = 120 * minute;
const networks = { steady: () => 50, uneven: () => 50 + (Math.random() < 0.2 ? 400 : 0) };

/** @type {(values: number[], part: number) => number} */
const quantile = (values, part) => values.sort((a, b) => a - b)[Math.ceil(part * values.length) - 1];
/** @type {(milliseconds: number) => string} */
const seconds = (milliseconds) => `${(milliseconds / 1000).toFixed(1)} s`;

/**
 * recover returns the time until each page has shown five changes in a row within the usual delay.
 * @type {(topic: any, usual: number) => Promise<string>}
 */
async function recover(topic, usual) {
  const promptLoads = topic.pages.map(() => 0);
  let lastLate = 0;
  topic.takeLoads();

  for (let elapsed = topic.period; elapsed < longestRecovery; elapsed += topic.period) {
    await topic.run(topic.period);
    for (const [page, [load]] of topic.takeLoads().entries()) {
      if (!load || promptLoads[page] >= 5) continue;
      const isLate = load.delay > usual;
      promptLoads[page] = isLate ? 0 : promptLoads[page] + 1;
      if (isLate) lastLate = elapsed;
    }
    if (promptLoads.every((count) => count >= 5)) return `${Math.round(lastLate / 1000)} s`;
  }
  return "over 2 h";
}

/**
 * measure lets a crowd stay for five minutes, and then leave. A lone page has one load of 8 s instead.
 * @type {(topic: any, pages: number, usual: number) => Promise<string[]>}
 */
async function measure(topic, pages, usual) {
  await topic.open(pages);
  const first = await topic.waitsDuring(minute);
  topic.takeLoads();
  const later = await topic.waitsDuring(4 * minute);
  const delays = topic.takeLoads().flat().map((/** @type {{ delay: number }} */ { delay }) => delay);
  const average = later.reduce((/** @type {number} */ sum, /** @type {number} */ wait) => sum + wait) / later.length;

  topic.keep(10);
  if (pages === 1) topic.pages[0].stall = 8000;
  const waits = [seconds(quantile(first, 1)), seconds(quantile(later, 1)), `${Math.round(average)} ms`];
  return [...waits, seconds(quantile(delays, 0.5)), await recover(topic, usual)];
}

console.log("| changes | pages | route | network | wait, first minute | wait, later | average | change | recovery |");
for (const [period, usual] of [[15_000, 2000], [500, 6000]]) {
  for (const [pages, service] of [[1, 20], [200, 100], [1000, 20]]) {
    for (const [name, network] of Object.entries(networks)) {
      const cells = await simulate(Refetcher, { period, service, network }, (topic) => measure(topic, pages, usual));
      console.log(`| every ${period / 1000} s | ${pages} | ${service} ms | ${name} | ${cells.join(" | ")} |`);
    }
  }
}
