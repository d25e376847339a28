// The manual's code for the browser client compiles in strict TypeScript, once its parameters and variables have types.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { blocks } from "../lib/blocks.mjs";
import { scratch } from "../lib/scratch.mjs";

const inRoot = (name) => fileURLToPath(new URL(`../../../${name}`, import.meta.url));
const guides = readdirSync(inRoot("docs")).filter((name) => name.endsWith(".md")).map((name) => `docs/${name}`);
const usesClient = /@skein-mesh\/client|\bclient\.(query|list|join|onState)\(|from "react"/;

const appFunctions = [
  "$", "fetchToken", "getAccessToken", "getToken", "load", "loadFeed", "loadMessages", "openRoom", "render", "show",
  "loggedOut", "showError", "showLogin", "showTyping",
];
/** What the text around the blocks defines. */
const context = `
declare const client: import("@skein-mesh/client").SkeinClient, socket: typeof client
declare const rooms: import("@skein-mesh/client").SkeinList, room: typeof rooms.channel
declare const queryClient: import("@tanstack/query-core").QueryClient
declare const input: HTMLInputElement, output: HTMLElement
declare const page: { user: string; project: unknown }, Title: (props: any) => any
declare const user: string, userId: string, jobs: any, saveTask: (...args: any[]) => Promise<void>
declare const ${appFunctions.map((name) => `${name}: (...args: any[]) => any`).join(", ")}
declare module "react-dom/client"
declare module "react-native"
declare module "@react-native-*"
`;

/** The variables whose first value does not show their type. */
const variables = {
  query: 'import("@skein-mesh/client").SkeinQuery',
  list: 'import("@skein-mesh/client").SkeinList',
  lists: 'import("@skein-mesh/client").SkeinList[]',
  unsent: "Uint8Array[]",
  recent: "Map<unknown, unknown> | null",
};
const declaration = /(?:\blet|\bconst|,) (\w+)(?=$| = \[\]| = new Map\(\))/gm;
const annotated = (code) => code.replace(declaration, (text, name) => {
  return name in variables ? `${text}: ${variables[name]}` : text;
});

const paths = {
  "@skein-mesh/client": [inRoot("clients/js/index.d.ts")],
  "@skein-mesh/client/react": [inRoot("clients/js/react.d.ts")],
  "*": [inRoot(".ci/pinned/node_modules/@types/*"), inRoot("tests/phoenixjs/node_modules/*")],
};
const compilerOptions = {
  strict: true, noEmit: true, skipLibCheck: true, paths, types: [],
  target: "es2023", module: "preserve", moduleDetection: "force", jsx: "react-jsx",
};
const untypedParameter = /error TS(7006|7031):/;

test("the snippets compile", () => {
  const folder = scratch("snippets");
  const write = (name, text) => writeFileSync(path.join(folder, name), text);
  write("tsconfig.json", JSON.stringify({ compilerOptions }));
  write("context.d.ts", context);
  write("skein.d.ts", 'export * from "@skein-mesh/client"');
  for (const page of [...guides, "clients/js/README.md"]) {
    const all = ["js", "javascript", "jsx"].flatMap((language) => blocks(page, language));
    const snippets = all.filter((code) => usesClient.test(code));
    snippets.forEach((code, i) => write(`${path.basename(page, ".md")}-${i + 1}.tsx`, annotated(code)));
  }

  const { stdout, stderr } = spawnSync(inRoot(".ci/tool"), ["tsc", "--project", folder], { encoding: "utf8" });
  assert.match(stdout, untypedParameter, `the compiler has not checked the types: ${stdout}${stderr}`);
  assert.deepEqual(stdout.split("\n").filter((line) => line.includes("error") && !untypedParameter.test(line)), []);
});
