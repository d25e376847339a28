// The command of the conformance suite; see README.md.

import { parseArgs } from "node:util";
import { Driver } from "./driver.mjs";
import { random } from "./random.mjs";
import { scenarios } from "./scenarios/index.mjs";
import { Scene } from "./scene.mjs";
import { Stage } from "./stage.mjs";

function refuse(problem) {
  console.error(`${problem}\nusage: node run.mjs [--only PATTERN] [--seed N] [--runs N] [--patience SECONDS] [--verbose] 'COMMAND OF THE DRIVER'`);
  process.exit(2);
}

function readOptions() {
  const text = (value) => ({ type: "string", default: value });
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { only: text(""), seed: text("1"), runs: text("1"), patience: text("120"), verbose: { type: "boolean" } },
  });
  if (positionals.length !== 1) throw new Error("give the command of the driver as one argument");
  const number = (name) => (/^\d+$/.test(values[name]) ? Number(values[name]) : refuse(`--${name} "${values[name]}" is not a whole number`));
  return { command: positionals[0], only: new RegExp(values.only), seed: number("seed"), runs: number("runs"), patience: number("patience"), verbose: values.verbose };
}

let options;
try {
  options = readOptions();
} catch (error) {
  refuse(error.message);
}
const chosen = [...scenarios].filter(([name]) => options.only.test(name));
const seeds = Array.from({ length: options.runs }, (_, n) => options.seed + n).filter((seed) => options.only.test(`random: seed ${seed}`));
if (chosen.length + seeds.length === 0) refuse(`no scenario matches ${options.only}`);

const log = options.verbose ? (line) => console.log(line.slice(0, 400)) : () => {};
const driver = new Driver(options.command, log);
const [steady, breakable] = [new Stage(), new Stage()];
const results = { ok: 0, FAIL: 0, skip: 0 };

function report(result, text) {
  results[result]++;
  console.log(`${result.padEnd(5)} ${text}`);
}

async function play(stage, name, scenario, ...args) {
  if (scenario.feature && !driver.features.includes(scenario.feature)) return report("skip", `${name} (needs the feature ${scenario.feature})`);
  await new Scene({ stage, driver, log, patience: () => 1000 * options.patience }).play(scenario, ...args).then(
    (counts) => report("ok", `${name} ${counts ?? ""}`.trim()),
    (error) => report("FAIL", `${name}\n      ${error.message.replaceAll("\n", "\n      ")}`),
  );
}

async function playAll() {
  await driver.start();
  if (chosen.length > 0) await steady.start();
  const playing = Promise.all(chosen.map(([name, scenario]) => play(steady, name, scenario)));
  if (seeds.length > 0) await breakable.start({ breakable: true });
  for (const seed of seeds) await play(breakable, `random: seed ${seed}`, random, seed);
  await playing;
  console.log(`${results.ok} passed, ${results.FAIL} failed, ${results.skip} skipped`);
  return results.FAIL > 0 ? 1 : 0;
}

const interrupted = new Promise((resolve) => ["SIGINT", "SIGTERM"].forEach((signal) => process.on(signal, () => resolve(2))));
const broken = new Promise((_, reject) => process.on("uncaughtException", reject));
const status = await Promise.race([playAll(), interrupted, broken]).catch((error) => (console.error(error), 2));
await Promise.all([steady.stop(), breakable.stop()]);
process.exit(status);
