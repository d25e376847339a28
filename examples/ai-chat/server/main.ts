// Serves the pages and their routes, and writes answers. Any number of these processes can run.

import { once } from "node:events";
import { serve } from "@hono/node-server";
import { serveStatic } from "@hono/node-server/serve-static";
import { Hono } from "hono";
import { routes } from "./routes";
import { beforeExit, isStopping } from "./shutdown";
import { startWriter, writeAnswers } from "./writer";

const url = new URL(process.env.CHAT_URL ?? "http://127.0.0.1:8080");

const app = new Hono();
app.use(serveStatic({ root: "public" }), serveStatic({ root: "dist/page" }));
app.use(async (context, next) => {
  await next();
  if (context.req.method === "POST") void writeAnswers(); // also during a stop, because no other process may be left
  if (isStopping()) context.header("connection", "close");
});
app.route("/", routes);

const server = serve({ fetch: app.fetch, hostname: url.hostname, port: Number(url.port || 80) }, () => {
  console.log(`\nOpen the chat in two windows: ${url}\n`);
  startWriter(1000);
});
server.on("request", (_, response) => void beforeExit(once(response, "close")));
process.once("SIGTERM", () => server.close());
