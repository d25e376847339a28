// Connections to the routers of a fleet. Failover and repeated calls follow the same rules as
// in the Go client (client/call.go).

import { hostname, networkInterfaces } from "node:os";
import grpc from "@grpc/grpc-js";
import { fromJSON } from "@grpc/proto-loader";
import { CONNECT_TIMEOUT, Connection } from "./connection.js";
import descriptors from "./dist/descriptors.js";
import { SkeinError } from "./error.js";
import { checked } from "./handler.js";
import { limitHandshakes } from "./handshake.js";
import { Hedging } from "./hedging.js";
import { pause } from "./pause.js";
import { bearer, secureContext } from "./secrets.js";

const definition = fromJSON(descriptors, { defaults: true, longs: Number });
export const handlerService = checked(definition["skein.handler.v1.ChannelHandler"]);

// The methods of the two services have different names, so they share one connection.
const RouterService = grpc.makeGenericClientConstructor({ ...definition["skein.router.v1.RouterService"], ...definition["skein.presence.v1.PresenceService"] }, "");
const Status = definition["skein.router.v1.PublishError"]; // has the fields of google.rpc.Status
const { ErrorInfo } = fromJSON({ nested: { ErrorInfo: { fields: { reason: { type: "string", id: 1 }, domain: { type: "string", id: 2 } } } } });

const MAX_MESSAGE_SIZE = 16 * 2 ** 20; // bytes; routers have the same limit
// Proxies report a router that fails during a call with several codes that need not be temporary.
// A call is repeated only this often after them.
const MAX_BROKEN = 3;

const PING_TIMEOUT = 2000; // milliseconds

// These methods change nothing, so they begin during the check of a connection. It is not enough that a call can be
// repeated, like a publish with an idempotency key: on a dead connection, its result would become uncertain, and a
// stalled one could deliver it long after its copy.
const READS = new Set(["history", "list", "count", "isOnline"]);

const channelOptions = {
  // A router sends so many bytes of a call or a subscription in one round trip. Unlike gRPC for Go, grpc-js never
  // enlarges its default of 64 KiB.
  "grpc-node.flow_control_window": 2 ** 20,
  "grpc.max_receive_message_length": MAX_MESSAGE_SIZE,
  "grpc.max_send_message_length": MAX_MESSAGE_SIZE,
  // Detect an unresponsive router within twelve seconds, unless failureTimeout extends PING_TIMEOUT.
  "grpc.keepalive_time_ms": 10_000,
  // Find a restarted router within about a second, even at a new address.
  "grpc.dns_min_time_between_resolutions_ms": 1000,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
};

/**
 * proxyVariable returns the name of the variable from which gRPC may take a proxy for a target. A proxy for the
 * internet cannot reach this machine, so only grpc_proxy applies to it.
 * @param {string} target
 * @returns {string | undefined}
 */
function proxyVariable(target) {
  const variable = ["grpc_proxy", "https_proxy", "http_proxy"].find((name) => process.env[name]);
  if (!variable || variable === "grpc_proxy") return variable;
  const host = target.toLowerCase().replace(/^(dns|ipv[46]):(.*\/)?(?!\d+$)|:\d+$|[[\]]/g, "");
  if (/^((.+\.)?localhost|127\.[\d.]+|0\.0\.0\.0|::1?|unix:.*)$/.test(host)) return undefined;
  return ownNames().includes(host) ? undefined : variable;
}

/** @returns {string[]} the name and the addresses of this machine */
function ownNames() {
  try {
    return [hostname().toLowerCase(), ...Object.values(networkInterfaces()).flat().map(({ address }) => address)];
  } catch {
    return []; // some sandboxes do not list them
  }
}

const closedError = () => new SkeinError("the client is closed", { code: "CANCELLED" });
const connectError = ({ address, hint }) =>
  new SkeinError(`no connection to ${address} within ${CONNECT_TIMEOUT} ms${hint}`, { code: "UNAVAILABLE" });
const deadlineError = ({ address, hint }) =>
  new SkeinError(`no connection to ${address} before the timeout${hint}`, { code: "DEADLINE_EXCEEDED" });

// After these errors, and some UNAVAILABLE ones, the router may have executed the call.
const uncertainCodes = new Set(["CANCELLED", "DEADLINE_EXCEEDED", "UNKNOWN", "INTERNAL", "ABORTED", "DATA_LOSS"]);

/** statusError converts a google.rpc.Status. sent is false if no router can have received the call. */
export function statusError({ code, message, details }, sent = true) {
  const name = grpc.status[code] ?? "UNKNOWN";
  const uncertain = sent && (name === "UNAVAILABLE" ? !details.some(notPublished) : uncertainCodes.has(name));
  return new SkeinError(message, { code: name, uncertain });
}

/** notPublished reports whether the router states that no subscriber received the message. */
function notPublished({ type_url: type, value }) {
  if (!type.endsWith("/google.rpc.ErrorInfo")) return false;
  const { domain, reason } = ErrorInfo.deserialize(value);
  return domain === "skein" && reason === "NOT_PUBLISHED";
}

/** Routers calls one router, and switches to the next one when that router fails or shuts down. */
export class Routers {
  #routers;
  #current; // incremented by each failover
  #closing = new AbortController();

  constructor(addresses, { tls, apiKey, insecure, extra = 0 }) {
    if (!Array.isArray(addresses) || addresses.length === 0) throw new TypeError('no router address; give a list such as ["r1:5000", "r2:5000"]');
    const remote = addresses.find((address) => !/^(localhost|127\.[\d.]+|\[::1\]):\d+$/.test(address));
    if (apiKey && !tls && !insecure && remote) {
      throw new TypeError(`API key without TLS to the remote address ${remote}; set tls, or set insecure if you trust the network`);
    }
    const metadata = new grpc.Metadata();
    if (apiKey) metadata.set("authorization", bearer(apiKey));
    const { servername, ...context } = tls ?? {};
    const credentials = limitHandshakes(tls ? grpc.credentials.createFromSecureContext(secureContext(context)) : grpc.credentials.createInsecure());
    const options = {
      ...channelOptions,
      "grpc.keepalive_timeout_ms": PING_TIMEOUT + extra,
      ...(servername && { "grpc.ssl_target_name_override": servername }),
    };
    this.#routers = addresses.map((address) => {
      const proxy = proxyVariable(address);
      const own = { ...options, "grpc.enable_http_proxy": proxy ? 1 : 0 };
      const open = (more) => new RouterService(address, credentials, { ...own, ...more });
      const hint = proxy ? ` (the proxy in ${proxy} applies, unless no_proxy lists the host of ${address})` : "";
      return { address, connection: new Connection(address, open, metadata), hint };
    });
    this.#current = Math.floor(Math.random() * addresses.length); // spreads clients over routers
  }

  get count() {
    return this.#routers.length;
  }

  /** closing is aborted when the client is closed. */
  get closing() {
    return this.#closing.signal;
  }

  close() {
    this.#closing.abort();
    for (const { connection } of this.#routers) connection.close();
  }

  /** current returns the current router, and a function that switches to the next one, unless another call already did. */
  current() {
    const from = this.#current;
    const failover = () => {
      if (this.#current === from) this.#current++;
    };
    return { ...this.#routers[from % this.count], failover };
  }

  /**
   * call calls the current router. If the call fails and was not executed, call tries the
   * next routers in turn until the deadline. With repeat, it also tries again if the call
   * may have been executed, with hedge if it gets no response, and with waits if the fleet is
   * overloaded.
   */
  async call(method, request, { deadline, repeat = false, hedge = false, waits = false }) {
    const attempts = new Hedging(() => this.#attempt(method, request, deadline), hedge);
    let failure; // the last one that explains why the call failed
    let uncertain = false; // about any attempt
    let broken = 0;
    try {
      for (let tries = 1; ; tries++) {
        const { response, error, router } = await attempts.next();
        if (!error) return response;
        uncertain ||= error.uncertain || attempts.waiting;
        if (!failure || error.code !== "DEADLINE_EXCEEDED" || error.uncertain) failure = error;
        const temporary = error.code === "UNAVAILABLE" || (repeat && error.uncertain && ++broken <= MAX_BROKEN);
        const again = await this.#again(error, router, tries, { deadline, repeat, waits, temporary });
        if (!again) throw Object.assign(failure, { uncertain });
      }
    } finally {
      attempts.end();
    }
  }

  /** #again reports whether to repeat a call, after a pause if necessary. */
  async #again(error, router, tries, { deadline, repeat, waits, temporary }) {
    if (error.code === "RESOURCE_EXHAUSTED") return waits && pause(tries, deadline);
    if (!temporary || Date.now() >= deadline) return false;
    router.failover();
    if (error.uncertain && !repeat) return false;
    // After all routers have failed, wait before the next round.
    return tries % this.count !== 0 || pause(tries / this.count, deadline);
  }

  /** #attempt begins a call at the current router. Its outcome has the router, and a response or an error. */
  #attempt(method, request, deadline) {
    const router = this.current();
    if (this.closing.aborted) {
      return { outcome: Promise.resolve({ router, error: closedError() }), cancel() {}, failover: router.failover };
    }
    let started;
    let cancelled = false;
    const start = () => {
      started?.cancel();
      started = this.#unary(router, method, request, deadline);
    };
    const send = (intact) => {
      if (cancelled) return { router };
      if (!started || !intact) start();
      return started.outcome;
    };
    const late = (expired) => {
      started?.cancel();
      return { router, error: expired ? deadlineError(router) : connectError(router) };
    };
    const outcome = router.connection.afterCheck(deadline, send, late, READS.has(method) ? start : undefined);
    const cancel = () => {
      cancelled = true;
      started?.cancel();
    };
    return { outcome, cancel, failover: router.failover };
  }

  /** #unary does the same as #start for a call with one response. */
  #unary(router, method, request, deadline) {
    let started;
    const outcome = new Promise((resolve, reject) => {
      const finish = (problem, response) => (problem ? reject(problem) : resolve({ router, response }));
      started = this.#start(router, deadline, (client, options) => client[method](request, options, finish));
    }).catch((problem) => ({ router, error: started ? started.fail(problem) : problem })); // or it has not begun
    return { outcome, cancel: () => started?.call.cancel() };
  }

  /** receive yields the responses of a stream. The last value is { error }. */
  async *receive(router, method, request, signal) {
    if (this.closing.aborted) throw closedError();
    const attempt = this.#start(router, Infinity, (client, options) => client[method](request, options));
    const cancel = () => attempt.call.cancel();
    attempt.call.on("error", () => {}); // the loop throws it; after the loop, it is that of cancel
    signal.addEventListener("abort", cancel);
    try {
      for await (const response of attempt.call) yield response;
      yield { error: new SkeinError("the router ended the stream", { code: "UNAVAILABLE" }) };
    } catch (problem) {
      yield { error: attempt.fail(problem) };
    } finally {
      signal.removeEventListener("abort", cancel);
      cancel();
    }
  }

  /** #start starts a call at one router. */
  #start({ address, connection, hint }, deadline, begin) {
    let sent = false;
    const call = connection.start((client, credentials) => begin(client, { deadline, credentials }), () => {
      sent = true;
      clearTimeout(timer);
    });
    let late = false;
    const timer = setTimeout(() => {
      late = true;
      call.cancel();
    }, CONNECT_TIMEOUT);
    const fail = ({ code, details: message, metadata }) => {
      clearTimeout(timer);
      if (late) return connectError({ address, hint });
      const [status] = metadata.get("grpc-status-details-bin");
      // gRPC repeats a call by itself only if the router has declined it, as it does while it stops.
      const declined = message.startsWith("No connection established");
      if (declined) message += hint;
      return statusError({ code, message, details: status ? Status.deserialize(status).details : [] }, sent && !declined);
    };
    return { call, fail };
  }
}
