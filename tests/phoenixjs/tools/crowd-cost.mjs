// Prints what a change every 15 s costs an app with a pool of four, in simulated time.
// The argument is the folder clients/js of another checkout, and the default is this one's.

import { pathToFileURL } from "node:url";
import { SimulatedCrowd, seeded } from "../../../clients/js/src/testing/simulated-crowd.mjs";

const client = process.argv[2] ? pathToFileURL(process.argv[2]) : "../../../clients/js";
const { LoadSchedule } = await import(`${client}/src/live/schedule.js`);

/** @type {(results: Record<string, number>[], name: string) => string} */
const longest = (results, name) => `${(Math.max(...results.map((result) => result[name])) / 1000).toFixed(1)} s`;

console.log("| pages | route | wait, changes 1 to 3 | shown | wait, changes 4 to 20 | shown |");
for (const [pages, service] of [[1, 20], [1, 3000], [200, 20], [200, 100], [1000, 20]]) {
  Math.random = seeded(1);
  const crowd = new SimulatedCrowd(LoadSchedule, { pages, service });
  const phases = [crowd.changes(3), crowd.changes(17)];
  const cells = phases.flatMap((results) => [longest(results, "wait"), longest(results, "shown")]);
  console.log(`| ${pages} | ${service} ms | ${cells.join(" | ")} |`);
}
