// Compiles the example's page and server to functions, so that each tab and each process has its own globals.

import "./clock.mjs";
import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { Window } from "happy-dom";

export const example = process.env.SKEIN_AI_CHAT ?? path.join(import.meta.dirname, "../../../examples/ai-chat");

// All tabs share one DOM, as they share React, which looks for these when it is loaded.
globalThis.window = new Window();
globalThis.document = window.document;
globalThis.navigator ??= window.navigator;

const AsyncFunction = (async () => {}).constructor;
const names = new Set();

const sharedPackages = {
  name: "shared packages",
  setup(bundler) {
    bundler.onResolve({ filter: /^[^./]/ }, ({ path }) => {
      if (path.startsWith("@skein-mesh/client")) return undefined; // it reads the globals of its tab
      names.add(path);
      return { path, namespace: "shared" };
    });
    bundler.onLoad({ filter: /./, namespace: "shared" }, ({ path }) => {
      return { contents: `module.exports = modules[${JSON.stringify(path)}]` };
    });
  },
};

async function compile(contents) {
  const stdin = { contents, resolveDir: example };
  const { outputFiles } = await build({ stdin, bundle: true, format: "esm", write: false, plugins: [sharedPackages] });

  let program;
  return (globals, replaced) => {
    program ??= new AsyncFunction("modules", ...Object.keys(globals), `"use strict";${outputFiles[0].text}`);
    return program({ ...packages, ...replaced }, ...Object.values(globals));
  };
}

/** runPage and runServer take the globals of the program, and the packages to replace. */
export const runPage = await compile('import "./page/main";');
export const runServer = await compile(`
  import { scriptedModel } from "./server/scripted-model";
  import "./server/main";
  watchModel(scriptedModel);`);

const index = path.join(example, "dist/judge-packages.js");
mkdirSync(path.dirname(index), { recursive: true });
writeFileSync(index, "export const load = (name) => import(name);");
const { load } = await import(pathToFileURL(index));

export const packages = {};
for (const name of names) packages[name] = await load(name);
