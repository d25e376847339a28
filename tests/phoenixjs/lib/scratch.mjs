// Temporary folders for keys, configurations and the data of servers.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

let root;

/** scratch returns a new folder, which is deleted when this process exits. */
export function scratch(name) {
  if (!root) {
    root = mkdtempSync(path.join(tmpdir(), "skein-scratch-"));
    process.once("exit", () => rmSync(root, { recursive: true, force: true }));
  }
  return mkdtempSync(path.join(root, `${name}-`));
}
