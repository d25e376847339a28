// .ci/lint selects the files.

import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

export default defineConfig(
  js.configs.recommended,
  // Tests run in Node, and contain functions that run in a page.
  { languageOptions: { globals: { ...globals.nodeBuiltin, ...globals.browser } } },
  { files: ["**/*.cjs"], languageOptions: { globals: globals.node } },
  { files: ["**/*.{ts,tsx,mts,cts}"], extends: [typescript.configs.recommended] },
);
