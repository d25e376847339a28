// React with a DOM, and the hooks of clients/js as an application resolves them: beside its own packages.

import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { Window } from "happy-dom";

const app = mkdtempSync(path.join(tmpdir(), "skein-react-"));
process.on("exit", () => rmSync(app, { recursive: true }));
cpSync(fileURLToPath(new URL("../../clients/js", import.meta.url)), app, { recursive: true });
symlinkSync(fileURLToPath(new URL("node_modules", import.meta.url)), path.join(app, "node_modules"));
export const { useChannel, useList, usePresence, useQuery } = await import(pathToFileURL(path.join(app, "react.js")));
export const { renderToString } = await import("react-dom/server");

// React DOM looks for these when it is loaded.
globalThis.window = new Window();
globalThis.document = window.document;
globalThis.navigator ??= window.navigator;
export const { flushSync } = await import("react-dom");
export const { createRoot, hydrateRoot } = await import("react-dom/client");
