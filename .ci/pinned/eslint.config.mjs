// .ci/lint selects the files.

import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

// clients/js runs on the platforms that its README names. They have ES2021, and these other globals.
const clientGlobals = [
  "AbortController", "TextDecoder", "TextEncoder", "URL", "addEventListener", "clearTimeout", "console", "fetch",
  "location", "navigator", "setTimeout",
];
const newerGlobals = ["FinalizationRegistry", "WeakRef", "SharedArrayBuffer", "Atomics"];
const newerMethods = [
  "at", "findLast", "findLastIndex", "toReversed", "toSorted", "toSpliced", "with", "isWellFormed", "toWellFormed",
  "union", "intersection", "difference", "symmetricDifference", "isSubsetOf", "isSupersetOf", "isDisjointFrom",
  "getOrInsert", "getOrInsertComputed", "toArray", "transfer", "resize", "toBase64", "toHex", "throwIfAborted",
  "hasOwn", "groupBy", "fromAsync", "withResolvers", "try", "any", "allSettled", "replaceAll", "isError", "escape",
  "randomUUID", "canParse", "fromBase64", "fromHex",
];
const message = "It is newer than the oldest platforms in clients/js/README.md.";
/** @type {import("eslint").Linter.Config} */
const oldestPlatforms = {
  files: ["clients/js/{index,react}.js", "clients/js/src/**/*.js"],
  languageOptions: {
    ecmaVersion: 2021,
    globals: Object.fromEntries(Object.keys({ ...globals.nodeBuiltin, ...globals.browser }).map((name) => {
      return [name, clientGlobals.includes(name) ? "readonly" : "off"];
    })),
  },
  rules: {
    "no-restricted-globals": ["error", ...newerGlobals.map((name) => ({ name, message }))],
    "no-restricted-properties": ["error", ...newerMethods.map((property) => ({ property, message }))],
    "no-restricted-syntax": [
      "error",
      { selector: "Literal[regex.pattern=/\\(\\?<[=!]/]", message }, // lookbehind
      // The helpers of iterators, as in map.keys().filter().
      {
        selector: "MemberExpression[object.arguments.length=0][object.callee.property.name=/^(keys|values|entries)$/]" +
          "[property.name!='next']",
        message,
      },
    ],
  },
};

export default defineConfig(
  js.configs.recommended,
  // Tests run in Node, and contain functions that run in a page.
  { languageOptions: { globals: { ...globals.nodeBuiltin, ...globals.browser } } },
  oldestPlatforms,
  { files: ["**/*.cjs"], languageOptions: { globals: globals.node } },
  { files: ["**/*.{ts,tsx,mts,cts}"], extends: [typescript.configs.recommended] },
);
