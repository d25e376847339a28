// A tab with its own proxy. Tabs of one device have the same host, and so the same cookies, but each has its own port.

import assert from "node:assert/strict";
import { eventually } from "../lib/wait.mjs";
import { Gates, Relay, failure, forward, splice, upgrade } from "./network.mjs";
import { setHidden } from "./probe.mjs";

/**
 * @import { IncomingMessage } from "node:http"
 * @import { Socket } from "node:net"
 * @import { Reply } from "./network.mjs"
 * @import { Login } from "./ledger.mjs"
 * @import { World } from "./world.mjs"
 * @typedef {object} View
 * @property {string[]} lines
 * @property {boolean} isComplete
 * @property {Record<string, string>} [stale] why a screen is not current, under the name with which its lines begin
 * @typedef {object} Page
 * @property {(url: string) => Promise<unknown>} visit
 * @property {(action: Function | string, ...args: unknown[]) => Promise<any>} run
 * @property {() => Promise<unknown>} close
 */

export class Tab {
  gates = new Gates();
  /** @type {Set<string>} the kinds of request that fail; "network" means all, and sockets */
  failing = new Set();
  /** @type {Map<string, number>} for each path, when its latest successful request began */
  loads = new Map();
  /** the number of open WebSockets and of running polls */
  sockets = 0;
  /** is called while the reply to a join is on its way to the page */
  beforeJoinReply = () => {};
  isHidden = false;
  /** whether its pages load again by themselves during a run */
  refreshes = false;
  /** when the current document was opened */
  openedAt = 0;
  /** @type {{url: string, user?: string}[]} the history; pages of the app have a user */
  entries = [];
  position = -1;
  relay = new Relay((request, body) => this.#respond(request, body));
  /** @type {Map<number, number>} openedAt of each document, because a browser can keep one for the Back button */
  #documents = new Map();
  /** @type {Map<string, {login: Login, at: number}>} */
  #tokens = new Map();
  /** @type {Map<string, number>} */
  #respondedAt = new Map();
  /** @type {Map<string, (frames: string) => void>} the observer of each long-poll session */
  #sessions = new Map();

  /**
   * @param {World} world
   * @param {string} name
   * @param {number} device
   * @param {Page} page
   */
  constructor(world, name, device, page) {
    Object.assign(this, { world, name, device, page });
    this.relay.server.on("upgrade", (request, socket) => void this.#connect(request, socket));
  }

  /** @returns {string | undefined} */
  get user() {
    return this.entries[this.position]?.user;
  }

  /** @returns {Login | undefined} */
  get login() {
    return this.world.ledger.latestLogin(this.user, this.device);
  }

  /** @param {{refresh: number | "", refreshes: boolean, hasWorker: boolean, transport: string}} settings */
  async configure({ refresh, refreshes, hasWorker, transport }) {
    this.refreshes = refreshes;
    await this.page.run((settings) => void Object.assign(sessionStorage, settings), { refresh, transport });
    if (!hasWorker) return;
    await this.page.run(() => void navigator.serviceWorker.register("/worker.js"));
    await eventually("the service worker", () => this.page.run(() => navigator.serviceWorker.controller !== null));
  }

  /** endConnections also ends the long-poll sessions, because a browser silently repeats a request that is cut. */
  endConnections() {
    this.#sessions.clear();
    this.relay.cut();
  }

  /** @type {(isHidden: boolean) => Promise<void>} */
  async setHidden(isHidden) {
    this.isHidden = isHidden;
    await this.page.run(setHidden, isHidden);
  }

  /** @type {(user?: string) => Promise<void>} opens the app, or without a user another page */
  async visit(user) {
    const file = user ? `index.html?user=${user}&` : "other.html?";
    const url = `http://${this.relay.address}/${file}visit=${this.world.ledger.now()}`;
    this.entries.splice(this.position + 1, Infinity, { url, user });
    await this.#navigate(1, () => this.page.visit(url));
  }

  /** @type {(steps: number) => Promise<void>} moves in the history, or reloads for 0 */
  async go(steps) {
    await this.#navigate(steps, () => this.page.run((steps) => void setTimeout(() => history.go(steps)), steps));
  }

  /** @type {(steps: number, begin: () => Promise<unknown>) => Promise<void>} */
  async #navigate(steps, begin) {
    const [now, left] = [this.world.ledger.now(), await this.page.run(() => performance.timeOrigin)];
    this.position += steps;
    await begin();
    const { url } = this.entries[this.position];
    const identify = (url) => location.href === url && document.readyState !== "loading" && performance.timeOrigin;
    const id = await eventually(`${this.name} opens ${url}`, async () => {
      const id = await this.page.run(identify, url).catch(() => false); // the old document can vanish under the call
      return id !== left && id;
    });
    if (!this.#documents.has(id)) this.#documents.set(id, now);
    this.openedAt = this.#documents.get(id);
  }

  /** @type {(path: string, method: string) => Promise<() => Promise<unknown>>} returns when the app has responded */
  async request(path, method) {
    const sentAt = this.world.ledger.now();
    await this.page.run((path, method) => {
      window.outcome = "";
      const response = fetch(path, { method, cache: "no-store", redirect: "manual" });
      void response.then(() => "received", String).then((outcome) => (window.outcome = outcome));
    }, path, method);
    await eventually(`the app responds to ${path}`, () => this.#respondedAt.get(path) > sentAt);
    const outcome = () => this.page.run(() => window.outcome);
    return async () => assert.equal(await eventually(`${this.name} has the response to ${path}`, outcome), "received");
  }

  /** @type {(request: IncomingMessage, body: Buffer) => Promise<Reply>} */
  async #respond(request, body) {
    const { app, backend, ledger, droppedHeaders } = this.world;
    const [path] = request.url.split("?");
    if (path in app.files) {
      const script = { "content-type": "text/javascript", "cache-control": "max-age=3600" };
      const headers = path.endsWith(".js") ? script : { "content-type": "text/html" };
      return { status: 200, headers, body: app.files[path] };
    }
    if (path === "/favicon.ico") return failure(404);
    if (path.endsWith("/longpoll")) return this.#poll(request, body);
    const kind = /^\/(image|token|login|logout)/.exec(path)?.[1] ?? "load";
    await this.gates.pass("network");
    if (this.failing.has("network") || this.failing.has(kind)) return failure(503);
    const at = ledger.now();
    const reply = kind === "image" ? failure(204) : await backend.callApp(request, body);
    this.#respondedAt.set(path, ledger.now());
    if (kind === "token" && reply.status === 200) {
      const { token } = JSON.parse(reply.body);
      const { sub } = JSON.parse(Buffer.from(token.split(".")[1], "base64url"));
      this.#tokens.set(token, { login: ledger.latestLogin(sub, this.device), at });
    }
    await this.gates.pass(kind);
    await this.gates.pass("network");
    if (reply.status === 200) this.loads.set(path, Math.max(at, this.loads.get(path) ?? 0));
    if (kind !== "image") for (const name of droppedHeaders) delete reply.headers[name];
    return reply;
  }

  /** @type {(request: IncomingMessage, near: Socket) => Promise<void>} forwards and checks a socket */
  async #connect(request, near) {
    near.on("error", () => {});
    await this.gates.pass("network");
    if (this.failing.has("network")) return void near.destroy();
    const [, encoded = ""] = /bearer\.phx\.(\S+)/.exec(request.headers["sec-websocket-protocol"]) ?? [];
    const observe = this.#observerOf(Buffer.from(encoded, "base64url").toString());
    const far = upgrade(this.world.backend.socketAddress, request);
    this.sockets++;
    await splice(near, far, () => this.gates.pass("network"), observe);
    this.sockets--;
  }

  /** @type {(request: IncomingMessage, body: Buffer) => Promise<Reply>} forwards and checks a long-poll request */
  async #poll(request, body) {
    const { headers, url } = request;
    await this.gates.pass("network");
    const session = new URL(url, "http://relay").searchParams.get("token");
    const isNew = session === null || session === "null";
    const observe = isNew ? this.#observerOf(headers["x-phoenix-authtoken"]) : this.#sessions.get(session);
    if (this.failing.has("network") || !observe) return failure(503);

    delete headers["accept-encoding"];
    this.sockets++;
    const reply = await forward(this.world.backend.socketAddress, request, body);
    const isJSON = reply.headers["content-type"]?.includes("json");
    const { token, messages } = isJSON ? JSON.parse(reply.body) : {};
    if (token && token !== session) this.#sessions.set(token, observe);
    for (const frame of messages ?? []) observe(frame);

    await this.gates.pass("network");
    this.sockets--;
    return reply;
  }

  /** @type {(credentials: string) => (frames: string) => void} checks what a connection that begins now receives */
  #observerOf(credentials) {
    const { ledger } = this.world;
    const token = this.#tokens.get(credentials);
    const at = ledger.now();
    return (frames) => {
      if (frames.includes('"_skein"')) this.beforeJoinReply();
      const hasJoined = frames.includes('"status":"ok"');
      if (!token) return void (hasJoined && this.world.report("a socket without a known token has joined", this));
      const { login } = token;
      const [text] = ledger.forbidden(frames, login);
      if (!text && !(hasJoined && at > login.ended)) return;
      this.world.report(`access has ended, but ${this.#explain(token, at)}`, this, text);
    };
  }

  /** @type {(token: {login: Login, at: number}, connectedAt: number) => string} */
  #explain({ login, at }, connectedAt) {
    if (login.ended === Infinity) return "a removed user receives";
    if (connectedAt < login.ended) return "a socket stays open";
    if (at > login.ended) return "a page gets a new token";
    return `a page connects with ${at < this.openedAt ? "the token of an earlier page" : "its old token"}`;
  }
}
