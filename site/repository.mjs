// Reads the Markdown of the repository by GitHub's rules.

import { existsSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import Slugger from "github-slugger";

export const root = path.resolve(import.meta.dirname, "..");

/** @param {string} file a path below the root, like every file in this folder's modules */
export const read = (file) => readFileSync(path.join(root, file), "utf8");

/** @param {string} file */
export const exists = (file) => !file.startsWith("..") && existsSync(path.join(root, file));

/** @param {string} file */
export const isFolder = (file) => exists(file) && statSync(path.join(root, file)).isDirectory();

/** The address of the repository, which is the name of its Go module. */
export const repository = `https://${read("go.mod").match(/^module (\S+)/m)?.[1]}`;

/**
 * Returns the address at which GitHub shows a file or a folder.
 * @param {string} file
 */
export function addressOf(file) {
  const revision = process.env.SITE_REVISION || "main";
  return `${repository}/${path.join(isFolder(file) ? "tree" : "blob", revision, encodeURI(file))}`;
}

/**
 * Returns the file that a link shows. A folder shows its README.
 * @param {string} file
 */
export function shownBy(file) {
  const readme = path.join(file, "README.md");
  return isFolder(file) && exists(readme) ? readme : file;
}

const fence = /^[ >]*(?<fence>`{3,}|~{3,})[^`\n]*\n[^]*?^[ >]*\k<fence>/;
const comment = /<!--[^]*?-->/;
const codeSpan = /(?<ticks>`+)[^`\n].*?\k<ticks>/;
const link = /(?<opening>\]\(|\b(?:href|src|srcset)="|^\[[^^\]\n]+\]: +)(?<target>[^)"\s]+)/;

/** @param {RegExp[]} patterns */
const anyOf = (...patterns) => new RegExp(patterns.map(({ source }) => source).join("|"), "gm");

/**
 * Returns a page without its comments and blocks of code.
 * @param {string} text
 */
export const prose = (text) => text.replace(anyOf(fence, comment), "");

/**
 * Replaces the target of each link and picture, except in code.
 * @param {string} text
 * @param {(target: string) => string} replace
 */
export function replaceLinks(text, replace) {
  return text.replace(anyOf(fence, comment, codeSpan, link), (match, ...rest) => {
    const { opening, target } = rest.at(-1);
    return opening ? opening + replace(target) : match;
  });
}

/**
 * Returns the links of a page that have their target beside their text.
 * @param {string} page
 */
export function links(page) {
  const found = page.matchAll(anyOf(fence, comment, codeSpan, /\[(?<text>[^\]]+)\]\((?<target>[^)\s]+)\)/));
  return [...found].flatMap(({ groups }) => (groups?.target ? { text: groups.text, target: groups.target } : []));
}

/**
 * Returns what a reader sees of a line.
 * @param {string} line
 */
export function plain(line) {
  return line.replace(/<a id="[^"]*"><\/a>|`/g, "").replace(/\[([^\]]*)\]\([^)]*\)/g, "$1");
}

/**
 * Returns the headings of a page as plain text.
 * @param {string} text
 */
export const headings = (text) => [...prose(text).matchAll(/^#+ +(.+)/gm)].map((match) => plain(match[1]).trim());

/**
 * Returns the anchors of a page: those of its headings, and those that it declares.
 * @param {string} text
 */
export function anchors(text) {
  const slugger = new Slugger();
  const declared = [...prose(text).matchAll(/<a (?:id|name)="([^"]+)"/g)].map((match) => match[1]);
  return [...headings(text).map((heading) => slugger.slug(heading)), ...declared];
}
