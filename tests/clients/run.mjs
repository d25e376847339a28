// The command of the conformance suite; see README.md.

import { parseArgs } from "node:util";
import { Device, seedsPerDevice } from "./device.mjs";
import { Driver } from "./driver.mjs";
import { randomApp } from "./random-app.mjs";
import { random } from "./random.mjs";
import { scenarios } from "./scenarios/index.mjs";
import { featuresOf, Scene } from "./scene.mjs";
import { Stage } from "./stage.mjs";

function refuse(problem) {
  console.error(`${problem}\nusage: node run.mjs [--only PATTERN] [--seed N] [--runs N] [--app-runs N] [--patience SECONDS] [--verbose] 'COMMAND OF THE DRIVER'`);
  process.exit(2);
}

function readOptions() {
  const text = (value) => ({ type: "string", default: value });
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { only: text(""), seed: text("1"), runs: text("1"), "app-runs": text("20"), patience: text("120"), verbose: { type: "boolean" } },
  });
  if (positionals.length !== 1) throw new Error("give the command of the driver as one argument");
  const number = (name) => (/^\d+$/.test(values[name]) ? Number(values[name]) : refuse(`--${name} "${values[name]}" is not a whole number`));
  return { command: positionals[0], only: new RegExp(values.only), seed: number("seed"), runs: number("runs"), appRuns: number("app-runs"), patience: number("patience"), verbose: values.verbose };
}

let options;
try {
  options = readOptions();
} catch (error) {
  refuse(error.message);
}
const seedsOf = (kind, length) => Array.from({ length }, (_, n) => options.seed + n).filter((seed) => options.only.test(`${kind}: seed ${seed}`));
const chosen = [...scenarios].filter(([name]) => options.only.test(name));
const [seeds, appSeeds] = [seedsOf("random", options.runs), seedsOf("random app", options.appRuns)];
if (chosen.length + seeds.length + appSeeds.length === 0) refuse(`no scenario matches ${options.only}`);

const log = options.verbose ? (line) => console.log(line.slice(0, 400)) : () => {};
const driver = new Driver(options.command, log);
const [steady, breakable] = [new Stage(), new Stage()];
const results = { ok: 0, FAIL: 0, skip: 0 };

function report(result, text) {
  results[result]++;
  console.log(`${result.padEnd(5)} ${text}`);
}

const missingFor = (scenario) => featuresOf(scenario).find((feature) => !driver.features.includes(feature));

async function play(setting, name, scenario, ...args) {
  if (missingFor(scenario)) return report("skip", `${name} (needs the feature ${missingFor(scenario)})`);
  await new Scene({ stage: steady, driver, log, patience: () => 1000 * options.patience, ...setting }).play(scenario, ...args).then(
    (counts) => report("ok", `${name} ${counts ?? ""}`.trim()),
    (error) => report("FAIL", `${name}\n      ${error.message.replaceAll("\n", "\n      ")}`),
  );
}

async function playInEachMode([name, scenario]) {
  const hasTwo = driver.features.includes("phoenix") && !featuresOf(scenario).includes("screens") && !missingFor(scenario);
  const shared = driver.features.includes("screens");
  await Promise.all([play({ shared }, name, scenario), hasTwo && play({}, `${name} (phoenix)`, scenario)]);
}

async function playRandomApps() {
  if (appSeeds.length > 0 && missingFor(randomApp)) return play({}, "random app", randomApp);
  const deviceOf = (seed) => Math.ceil(seed / seedsPerDevice);
  for (const number of new Set(appSeeds.map(deviceOf))) {
    const own = await new Driver(options.command, log).start();
    const device = new Device(number);
    await Promise.all(appSeeds.filter((seed) => deviceOf(seed) === number).map((seed) => play({ driver: own }, `random app: seed ${seed}`, randomApp, seed, device)));
    await own.kill();
  }
}

async function playAll() {
  await driver.start();
  if (chosen.length + appSeeds.length > 0) await steady.start();
  const playing = Promise.all([...chosen.map(playInEachMode), playRandomApps()]);
  if (seeds.length > 0) await breakable.start({ breakable: true });
  for (const seed of seeds) {
    const usesPhoenix = driver.features.includes("phoenix") && seed % 2 === 0;
    await play({ stage: breakable, shared: driver.features.includes("screens") && !usesPhoenix }, `random: seed ${seed}`, random, seed);
  }
  await playing;
  console.log(`${results.ok} passed, ${results.FAIL} failed, ${results.skip} skipped`);
  return results.FAIL > 0 ? 1 : 0;
}

const interrupted = new Promise((resolve) => ["SIGINT", "SIGTERM"].forEach((signal) => process.on(signal, () => resolve(2))));
const broken = new Promise((_, reject) => process.on("uncaughtException", reject));
const status = await Promise.race([playAll(), interrupted, broken]).catch((error) => (console.error(error), 2));
await Promise.all([steady.stop(), breakable.stop()]);
process.exit(status);
