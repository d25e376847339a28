// Serves a built site below a path prefix, as a plain web server does.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import path from "node:path";

export const root = path.resolve(import.meta.dirname, "../../..");
export const built = process.env.SKEIN_SITE ?? path.join(root, "site/.build/html");

const prefix = "/some/prefix/";
const types = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };

/** serve returns the address of the site, and notes each request that it has no file for. */
export async function serve(folder) {
  const missing = [];
  const server = createServer(async (request, response) => {
    const name = decodeURIComponent(new URL(request.url, "http://site").pathname).replace(/\/$/, "/index.html");
    const file = path.join(folder, name.slice(prefix.length));
    const content = name.startsWith(prefix) && await readFile(file).catch(() => false);
    if (!content) {
      missing.push(request.url);
      response.writeHead(404, { "content-type": "text/html" });
      response.end(await readFile(path.join(folder, "404.html")));
      return;
    }

    response.writeHead(200, { "content-type": types[path.extname(file)] ?? "text/plain" });
    response.end(content);
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  server.unref();
  return { url: `http://127.0.0.1:${server.address().port}${prefix}`, missing };
}

/** isRedirect reports whether a file of the built site only leads to the new address of a page. */
export const isRedirect = (file) => readFileSync(path.join(built, file), "utf8").includes("<title>Moved</title>");
