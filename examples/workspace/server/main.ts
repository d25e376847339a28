// Serves the page and the handler. No client has a lasting connection to this process.

import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { ServerCredentials } from "@grpc/grpc-js";
import { latestMessages } from "./chat";
import { handler } from "./handler";

const {
  WORKSPACE_URL = "http://127.0.0.1:8080",
  WORKSPACE_SOCKET = "ws://127.0.0.1:4000/socket",
  WORKSPACE_HANDLER = "127.0.0.1:50051",
} = process.env;

const file = (name: string) => readFile(name, "utf8");
const routes = new Map<string | undefined, [type: string, body: () => Promise<string>]>([
  ["/", ["text/html", async () => (await file("page/index.html")).replace("SOCKET", WORKSPACE_SOCKET)]],
  ["/style.css", ["text/css", () => file("page/style.css")]],
  ["/page.js", ["text/javascript", () => file("dist/page.js")]],
  ["/messages", ["application/json", async () => JSON.stringify(await latestMessages())]],
]);

const web = createServer(async (request, response) => {
  const [type, body] = routes.get(request.url?.split("?")[0]) ?? [];
  if (!body) return void response.writeHead(404).end();
  try {
    const text = await body();
    response.writeHead(200, { "content-type": `${type}; charset=utf-8`, "cache-control": "no-store" }).end(text);
  } catch (error) {
    console.error(`${request.url}: ${error}`);
    response.writeHead(503).end();
  }
});

handler.bindAsync(WORKSPACE_HANDLER, ServerCredentials.createInsecure(), (error) => {
  if (error) throw error;
  const { hostname, port } = new URL(WORKSPACE_URL);
  web.listen(Number(port || 80), hostname, () => console.log(`\nOpen the workspace in two windows: ${WORKSPACE_URL}\n`));
});
