// The folders of a build. Go, git and the tests skip them.

import path from "node:path";

/** The Markdown with the links of the site. It lies below this folder, because its pages import Vue. */
export const source = path.join(import.meta.dirname, ".build/source");

/** The finished site. */
export const output = path.join(import.meta.dirname, ".build/html");
