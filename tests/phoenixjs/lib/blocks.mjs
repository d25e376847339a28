// The code blocks of the manual.

import { readFileSync } from "node:fs";

/**
 * blocks returns the blocks of a language in a file of the repository.
 * @type {(page: string, language: string) => string[]}
 */
export function blocks(page, language) {
  const text = readFileSync(new URL(`../../../${page}`, import.meta.url), "utf8");
  return [...text.matchAll(/```(\w+)\n(.*?)```/gs)].filter((match) => match[1] === language).map((match) => match[2]);
}

/**
 * evaluate runs a block. scope replaces its imports, and result names the variables to return.
 * @type {(code: string, scope: object, result?: string) => any}
 */
export function evaluate(code, scope, result = "") {
  const body = `${code.replace(/^import .*$/gm, "").replace(/^export /gm, "")}\nreturn { ${result} }`;
  return Function(...Object.keys(scope), body)(...Object.values(scope));
}
