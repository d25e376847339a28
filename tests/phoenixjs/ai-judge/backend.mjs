// One process of the example's server. It gets its HTTP connections in memory.

import { EventEmitter } from "node:events";
import http from "node:http";
import { Duplex } from "node:stream";
import { format } from "node:util";
import { clock, pauseOf, timersOf } from "./clock.mjs";
import { currentRequest } from "./database.mjs";
import { runServer } from "./programs.mjs";

let starting;

http.Server.prototype.listen = function (...args) {
  starting.server = this;
  queueMicrotask(args.at(-1));
  return this;
};
http.Server.prototype.close = function () {
  this.isClosed = true;
};

// Files and signatures would take real time. The judge's edge accepts a user's name as a token.
const noFiles = () => (...args) => args.at(-1)();
function SignJWT({ sub }) {
  return Object.assign(this, { setProtectedHeader: () => this, setExpirationTime: () => this, sign: async () => sub });
}

export class Backend {
  isGone = false;
  #signals = new EventEmitter();
  #sockets = new Set();

  constructor(world) {
    this.world = world;
  }

  get isListening() {
    return !this.isGone && !this.server.isClosed;
  }

  async start() {
    const { checks, database, graceSeconds } = this.world;
    const env = { SKEIN_TOKEN_SECRETS: import.meta.filename, CHAT_GRACE_SECONDS: String(graceSeconds) };
    const process = Object.assign(this.#signals, { env, exit: () => this.exit() });
    const log = (...args) => this.isGone || checks.logged(format(...args));

    const watchModel = (model) => {
      const { doStream } = model;
      model.doStream = (call) => {
        checks.prompts.push(call.prompt);
        return doStream(call);
      };
    };

    starting = this;
    await runServer({ ...timersOf(this), process, console: { log, error: log }, watchModel }, {
      "pg": database.driverOf(this),
      "node:timers/promises": { setTimeout: pauseOf(this) },
      "jose": { SignJWT },
      "@hono/node-server/serve-static": { serveStatic: noFiles },
    });
    return this;
  }

  /** terminate sends SIGTERM. */
  terminate() {
    this.terminated = clock.now;
    if (!this.#signals.emit("SIGTERM")) this.exit();
  }

  exit() {
    if (this.isGone) return;
    this.isGone = true;
    this.world.database.disconnect(this);
    for (const socket of this.#sockets) socket.destroy();

    const grace = 1000 * this.world.graceSeconds;
    const isEarly = clock.now - this.terminated < grace;
    if (!isEarly) this.world.checks.crashed();
    if (clock.now - this.terminated > grace + 5000) this.world.checks.report("a process has outlived its grace period");
  }

  /** send returns the status, the headers and the body of the response. `write` says what the page showed. */
  send({ method, path, headers, body, write }) {
    const side = (other) => new Duplex({ read() {}, write: (data, _, done) => (other().push(data), done()) });
    const [near, far] = [side(() => far), side(() => near)];
    this.#sockets.add(near);
    const context = { write, isAnswered: false };
    currentRequest.run(context, () => this.server.emit("connection", far));

    return new Promise((resolve, reject) => {
      const request = http.request({ method, path, headers, createConnection: () => near }, (response) => {
        context.isAnswered = true;
        const { statusCode: status, headers } = response;
        response.toArray().then((parts) => resolve({ status, headers, body: Buffer.concat(parts) }), reject);
      });
      currentRequest.run(context, () => request.on("error", reject).end(body));
    }).finally(() => this.#sockets.delete(near));
  }
}
