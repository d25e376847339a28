// The chat of docs/chat.md as it is printed, with Express, PostgreSQL and a fleet. This file adds the app's own parts.

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import path from "node:path";
import express from "express";
import session from "express-session";
import pg from "pg";
import { Webhook } from "standardwebhooks";
import { Fleet, host } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";
import { acceptKey, apiKey } from "./api-key.mjs";

const file = (name) => path.join(import.meta.dirname, "../../..", name);
const guide = readFileSync(file("docs/chat.md"), "utf8");
const [config, table, backend, page] = [...guide.matchAll(/```\w+\n(.*?)```/gs)].map(([, code]) => code);

const imports = { "@skein-mesh/client": "/client.js", "phoenix": "/phoenix.js" };
const html = (user, code) => `<!doctype html>
<script type="importmap">${JSON.stringify({ imports })}</script>
<script type="module">
  const user = ${JSON.stringify(user ?? null)};
  const seen = { status: "", messages: [], typing: [], errors: [] };
  const show = (items, status) => {
    Object.assign(seen, { status, messages: items.map(({ author, text }) => author + ": " + text) });
  };
  const showTyping = ({ user }) => seen.typing.push(user);
  const showError = ({ name, reason }) => /^(Send|Retry)Error$/.test(name) && seen.errors.push(reason);
  ${code}
  import * as phoenix from "phoenix";
  import * as skein from "@skein-mesh/client";
  Object.assign(window, { seen, client, room, say, type, packages: [phoenix, skein] });
</script>`;

export class ChatApp {
  /** calls has the route and the body of each call of a handler. */
  calls = [];
  #folder = mkdtempSync(path.join(tmpdir(), "skein-chat-"));
  #app = express();
  #server = http.createServer(this.#app);
  #postgres;

  async start() {
    await this.#startDatabase();
    await once(this.#server.listen(0, host), "listening");
    this.url = `http://${host}:${this.#server.address().port}`;
    const secret = `whsec_${randomBytes(32).toString("base64")}`;
    const rules = config.replaceAll("http://127.0.0.1:8000", this.url);
    const settings = `${rules}handler_secret: ${secret}\n${acceptKey("disconnect")}`;
    this.fleet = new Fleet({ routers: 1, edges: 1, presence: 0, http: true, config: settings });
    [this.edge] = (await this.fleet.start()).edges;
    this.#route(secret);
  }

  async #startDatabase() {
    this.#postgres = spawn(file("examples/workspace/postgres"), [this.#folder], { stdio: "inherit" });
    this.db = new pg.Pool({ host: this.#folder, user: "postgres" });
    await eventually("PostgreSQL", () => this.db.query("SELECT 1").catch(() => false));
    await this.db.query(table);
  }

  #route(secret) {
    const app = this.#app;
    app.use(session({ secret, resave: false, saveUninitialized: false }));
    app.use("/skein", (request, response, next) => {
      response.on("finish", () => this.calls.push({ route: request.originalUrl, body: request.body }));
      next();
    });
    app.use("/messages", (_, response, next) => { // a page must not rely on the headers of its backend
      response.set("cache-control", "max-age=3600");
      next();
    });
    const environment = { env: { SKEIN_HANDLER_SECRET: secret, SKEIN_API_KEY: apiKey } };
    const scope = { app, express, Webhook, process: environment, db: this.db, mayRead: () => true };
    const code = backend.replace(/^import .*$/gm, "").replace("127.0.0.1:5002", this.fleet.routers[0].http);
    const logOut = Function(...Object.keys(scope), `${code}\nreturn logOut`)(...Object.values(scope));

    const script = page.replace("127.0.0.1:4000", this.edge.host);
    app.get("/", (request, response) => response.send(html(request.session.user, script)));
    app.get("/login/:user", (request, response) => request.session.regenerate(() => {
      request.session.user = request.params.user;
      if (request.query.seconds) request.session.cookie.maxAge = 1000 * request.query.seconds;
      response.redirect("/");
    }));
    app.get("/become/:user", (request, response) => {
      request.session.user = request.params.user;
      response.redirect("/");
    });
    app.get("/logout", (request, response) => logOut(request.session).then(() => response.send("Goodbye")));
    app.get("/client.js", (_, response) => response.type("js").send(readFileSync(file("clients/js/index.js"))));
    const phoenix = file("tests/phoenixjs/node_modules/phoenix/priv/static/phoenix.mjs");
    app.get("/phoenix.js", (_, response) => response.type("js").send(readFileSync(phoenix)));
    // Like some company proxies, this one passes on no WebSocket.
    app.use("/socket/longpoll", (request, response) => {
      const { method, headers, originalUrl } = request;
      const onward = http.request(this.edge.url + originalUrl, { method, headers }, (answer) => {
        answer.on("error", () => response.destroy()).pipe(response.writeHead(answer.statusCode, answer.headers));
      });
      request.pipe(onward.on("error", () => response.destroy()));
    });
  }

  /** stored returns the rows of the table. */
  async stored() {
    const { rows } = await this.db.query("SELECT author, text FROM messages ORDER BY id");
    return rows.map(({ author, text }) => `${author}: ${text}`);
  }

  async stop() {
    await this.fleet?.stop();
    this.#server.close().closeAllConnections();
    await this.db.end();
    if (this.#postgres.kill("SIGINT")) await once(this.#postgres, "exit");
    rmSync(this.#folder, { recursive: true });
  }
}
