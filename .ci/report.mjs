// Collects the results of .ci/test in a folder, where the file "events" has the format of go test -json:
//
//   report.mjs tests FOLDER PART ARGS...       adds the output of go test -json ARGS, from standard input
//   report.mjs command FOLDER PART COMMAND...  runs a command, and adds it as one test
//   report.mjs abort FOLDER PART               adds a failure, because the script of the part has ended early
//   report.mjs summary FOLDER                  prints the times of the parts, and how to repeat each failure

import { spawnSync } from "node:child_process";
import { appendFileSync, closeSync, existsSync, openSync, readFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";

/** @typedef {{ Action: string, Package?: string, Test?: string, Elapsed?: number, Output?: string }} Event */
/** @typedef {{ part: string, name: string, seconds: number, repeat?: string }} Result */

const [mode, folder, part, ...args] = process.argv.slice(2);
const module = /^module (\S+)/m.exec(readFileSync("go.mod", "utf8"))?.[1] ?? "";
const slowestShown = 5;

/**
 * Each line is one write, so that parts which run at the same time can share a file.
 * @param {string} file
 * @param {Event | Result | string} line
 */
function append(file, line) {
  appendFileSync(`${folder}/${file}`, `${typeof line === "string" ? line : JSON.stringify(line)}\n`);
}

/** @param {string} file */
function lines(file) {
  const path = `${folder}/${file}`;
  return existsSync(path) ? readFileSync(path, "utf8").split("\n").filter(Boolean) : [];
}

/** @param {string[]} words */
function shellText(words) {
  return words.map((word) => (/^[\w./=,:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(" ");
}

/** Returns the variables of this run that a repeated command needs. */
function settings() {
  const variables = ["RAPID_SEED", "SKEIN_RELEASED_BIN"].filter((name) => process.env[name]);
  return variables.map((name) => `${name}=${shellText([process.env[name] ?? ""])}`);
}

/**
 * Returns the levels of a test that can run alone. With real processes, subtests usually share a fleet or a seed.
 * @param {string} test
 */
function independent(test) {
  const levels = test.split("/");
  if (!args.includes("e2e")) return levels;
  return levels.slice(0, ["TestPhoenixJS", "TestHosts"].includes(levels[0]) ? 2 : 1);
}

/**
 * Returns the command for one test of this run, or for a package that has failed outside its tests.
 * @param {string} path
 * @param {string} [test]
 */
function repeatCommand(path, test) {
  const dropped = ["-p", "-toolexec", ...(test ? ["-run", "-skip"] : [])];
  const isPackage = (/** @type {string} */ word) => word.startsWith("./") || word.startsWith(module);
  const flags = args.filter((word, i) => !isPackage(word) && !dropped.includes(word) && !dropped.includes(args[i - 1]));
  const exactly = (/** @type {string} */ name) => `^${name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}$`;
  if (test) flags.push("-run", independent(test).map(exactly).join("/"));
  return [...settings(), shellText(["go", "test", path, "-timeout", "0", ...flags])].join(" ");
}

async function addTests() {
  /** @type {string[]} */
  const failed = [];
  for await (const line of createInterface({ input: process.stdin })) {
    append("events", line);
    if (!/^\{("Time":"[^"]*",)?"Action":"(pass|fail)"/.test(line)) continue;
    const { Action, Package = "", Test, Elapsed = 0 } = /** @type {Event} */ (JSON.parse(line));
    const path = Package.replace(module, ".");
    const name = `${path} ${Test ?? ""}`;
    // A subtest ends before its parent, and a test before its package.
    const explained = failed.some((other) => other.startsWith(Test ? `${name}/` : name));
    if (Action === "fail") failed.push(name);
    const repeat = Action === "fail" && !explained ? repeatCommand(path, Test) : undefined;
    if (repeat || (Test && Elapsed >= 1)) append("results", { part, name, seconds: Elapsed, repeat });
  }
}

/**
 * Adds a command as one test.
 * @param {string} name
 * @param {number} seconds
 * @param {string[]} failure the lines that explain a failure; none if the command has succeeded
 */
function addCheck(name, seconds, failure) {
  const failed = failure.length > 0;
  const [test, Action] = [{ Package: name, Test: "Command" }, failed ? "fail" : "pass"];
  append("events", { Action: "run", ...test });
  for (const line of failure) append("events", { Action: "output", ...test, Output: `${line}\n` });
  append("events", { Action, ...test, Elapsed: seconds });
  append("events", { Action, Package: name, Elapsed: seconds });
  append("results", { part, name, seconds, repeat: failed ? [...settings(), name].join(" ") : undefined });
  if (failed) process.exitCode = 1;
}

function addCommand() {
  const log = `output-${process.pid}`;
  const output = openSync(`${folder}/${log}`, "w");
  const began = performance.now();
  const { status, signal, error } = spawnSync(args[0], args.slice(1), { stdio: ["ignore", output, output] });
  closeSync(output);
  const failure = status === 0 ? [] : [...lines(log), `${error ?? signal ?? `exit status ${status}`}`];
  addCheck(shellText(args), (performance.now() - began) / 1000, failure);
}

function printSummary() {
  const results = lines("results").map((line) => /** @type {Result} */ (JSON.parse(line)));
  results.sort((a, b) => b.seconds - a.seconds);
  for (const line of lines("times")) {
    const [name, ...times] = line.replaceAll(",", ".").split(" ");
    const [real, user, system] = times.map(Number);
    const verdict = existsSync(`${folder}/${name}.failed`) ? ", and FAILED" : "";
    console.log(`part ${name} took ${Math.round(real)} s, with ${Math.round(user + system)} s of CPU time${verdict}`);
    for (const result of results.filter((result) => result.part === name).slice(0, slowestShown)) {
      console.log(`${result.seconds.toFixed(1).padStart(8)} s  ${result.name}`);
    }
  }
  const repeats = [...new Set(results.flatMap((result) => result.repeat ?? []))];
  if (repeats.length > 0) console.log(`\nTo repeat a failure, after make build:\n  ${repeats.sort().join("\n  ")}`);
  console.log();
}

if (mode === "tests") await addTests();
else if (mode === "command") addCommand();
else if (mode === "abort") addCheck(`.ci/test ${part}`, 0, ["the part has ended early, with the error above"]);
else printSummary();
