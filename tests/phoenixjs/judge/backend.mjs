// Skein and the Flask app of one seed. Their calls of each other pass through proxies.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Process, addresses, host } from "../lib/fleet.mjs";
import { tutorialPython } from "../lib/python.mjs";
import { scratch } from "../lib/scratch.mjs";
import { acceptKey, apiKey } from "../manual/api-key.mjs";
import { Gates, Relay, failure, forward } from "./network.mjs";

/**
 * @import { Reply } from "./network.mjs"
 * @import { Random } from "./random.mjs"
 */

// Skein gives up a push at last, and only the sender's retry would bring its broadcasts. That sender may have left.
const longestPush = 1500;

/** @type {(python: string, api: string) => string} An earlier guide has the address of the API in its code. */
const appFile = (python, api) => `
import os
os.environ.update(SKEIN_API_KEY="${apiKey}", SKEIN_URLS="http://${api}")
${python.replaceAll("127.0.0.1:5002", api)}
app.get("/readyz")(lambda: "")
`;

export class Backend {
  gates = new Gates();
  isAppUp = false;
  isSkeinUp = false;
  /** @type {(() => Promise<Reply>)[]} the publishes that wait, as in a queue of jobs */
  #delayed = [];
  socketAddress = "";
  #appAddress = "";
  #apiAddress = "";
  /** @type {Set<Promise<Reply>>} */
  #requests = new Set();
  /** @type {Process | undefined} */
  #app;
  /** @type {Process | undefined} */
  #skein;

  #handlers = new Relay(async (request, body) => {
    const reply = await this.callApp(request, body);
    const held = this.gates.pass(request.url);
    await (request.url.endsWith("/push") ? Promise.race([held, sleep(longestPush)]) : held);
    return reply;
  });

  #api = new Relay(async (request, body) => {
    const call = () => forward(this.#apiAddress, request, body);
    if (!request.url.startsWith("/v1/publish") || !this.gates.isClosed("publishes")) return call();
    this.#delayed.push(call);
    return { status: 200, headers: {}, body: '{"cursors": [""], "refused": []}' };
  });

  /** @type {(name: string, app: {rules: string, python: string, flags: string[]}) => Promise<void>} */
  async start(name, { rules, python, flags }) {
    await Promise.all([this.#handlers.start(host), this.#api.start(host)]);
    const [app, listen, api, admin, grpc, presence] = await addresses(6);
    [this.#appAddress, this.socketAddress, this.#apiAddress] = [app, listen, api];
    const folder = scratch(name);
    for (const [file, text] of Object.entries({
      "skein.yaml": acceptKey("publish", "disconnect") + rules.replaceAll("127.0.0.1:8000", this.#handlers.address),
      "app.py": appFile(python, this.#api.address),
      "token.key": randomBytes(32).toString("hex"),
      "handler.secret": `whsec_${randomBytes(32).toString("base64")}`,
    })) {
      const withPaths = text.replace(/token\.key|handler\.secret|chat\.db/g, `${folder}/$&`);
      writeFileSync(path.join(folder, file), withPaths, { mode: 0o600 });
    }
    const flask = ["-m", "flask", "--app", `${folder}/app.py`, "run", "--host", host, "--port", app.split(":")[1]];
    this.#app = new Process(`${name}-app`, tutorialPython(), flask, app);
    this.#skein = new Process(`${name}-skein`, "skein", [
      "serve", "--config", `${folder}/skein.yaml`, "--listen", listen, "--http", api, "--admin", admin, "--grpc", grpc,
      "--presence-grpc", presence, "--dashboard", "", ...flags,
    ], admin);
    await Promise.all([this.startApp(), this.startSkein()]);
  }

  async stop() {
    await Promise.all([this.#app?.stop("SIGKILL"), this.#skein?.stop("SIGKILL")]);
    this.#handlers.stop();
    this.#api.stop();
  }

  /** @type {(request: {method: string, url: string, headers: object}, body?: Buffer | string) => Promise<Reply>} */
  async callApp(request, body) {
    if (!this.isAppUp) return failure(502);
    const reply = forward(this.#appAddress, request, body);
    this.#requests.add(reply);
    return reply.finally(() => this.#requests.delete(reply));
  }

  /** @type {(order: Random) => () => Promise<void>} returns the function that sends them, in another order */
  delayPublishes(order) {
    const open = this.gates.close("publishes");
    return async () => {
      open();
      for (const publish of order.shuffle(this.#delayed.splice(0))) await publish();
    };
  }

  async startApp() {
    await this.#app.start();
    this.isAppUp = true;
  }

  /** stopApp lets requests finish, as a deployment does. */
  async stopApp() {
    this.isAppUp = false;
    await Promise.all(this.#requests);
    await this.#app.stop("SIGKILL");
  }

  /**
   * crashApp sends a request that ends the process. The others finish first, or they could lose their publishes too,
   * and the judge would expect messages that Skein has never received.
   * @type {(request: {method: string, url: string, headers: object}, body: string) => Promise<void>}
   */
  async crashApp(request, body) {
    this.isAppUp = false;
    await Promise.all(this.#requests);
    await forward(this.#appAddress, request, body);
    await this.#app.stop("SIGKILL");
  }

  async startSkein() {
    await this.#skein.start();
    this.isSkeinUp = true;
  }

  /** @type {(signal: string) => Promise<void>} */
  async stopSkein(signal) {
    this.isSkeinUp = false;
    await this.#skein.stop(signal);
  }
}
