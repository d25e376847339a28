// The connection to one router. It follows the same rules as in the Go client (client/link.go).

import { performance } from "node:perf_hooks";
import { Readable } from "node:stream";
import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import grpc from "@grpc/grpc-js";
import { outlastGoaway } from "./goaway.js";

// Times are in milliseconds. A check costs a round trip, so a distant router is checked less often.
const QUIET_TRIPS = 30; // round trips without a call, after which the connection is checked
const MIN_QUIET = 1000;
const MAX_QUIET = 5000;

const HEAD_START = 250; // of a check before a second connection, beyond its round trip
const MAX_TRIP = 1000; // is also assumed until the first response

/** After this time without a connection, a call goes to the next router. */
export const CONNECT_TIMEOUT = 2000;

const { READY, TRANSIENT_FAILURE } = grpc.connectivityState;
const withoutResponse = [grpc.status.CANCELLED, grpc.status.DEADLINE_EXCEEDED, grpc.status.UNAVAILABLE];

/**
 * The round trip to each address to which this process has connected. A faster call lowers it, and a slower check
 * raises it. It belongs to the process, because gRPC can give a new client the connection of an earlier one.
 * @type {Map<string, number>}
 */
const trips = new Map();

/**
 * @param {grpc.Client} client
 * @param {grpc.CallOptions} options
 * @param {(error: grpc.ServiceError | null) => void} done
 * @returns {grpc.ClientUnaryCall}
 */
function checkHealth(client, options, done) {
  const empty = () => Buffer.alloc(0);
  return client.makeUnaryRequest("/grpc.health.v1.Health/Check", empty, empty, {}, options, done);
}

/**
 * Connection selects the gRPC client for each call.
 *
 * A network can forget a connection without telling either side, and a frozen process sends no pings. A publish on
 * such a connection would end with an unknown result, so after a pause, a health check goes first. No timeout can
 * tell a dead connection from a slow one. So a late check only opens a second connection, and the first of the two
 * that responds carries the calls. A call that only reads can be lost or repeated without harm, so it does not wait.
 */
export class Connection {
  #address;
  #open;
  #metadata;
  #current;
  /** @type {Map<grpc.Client, number>} calls, streams and checks of each open client; one more for the current one */
  #users = new Map();
  /** @type {grpc.Client | undefined} */
  #gauged;
  #used = 0;
  #closed = false;
  /** @type {(() => void) | undefined} is set during a check */
  #endCheck;
  /** @type {Set<(intact: boolean) => void> | undefined} is set while calls have to wait for the check */
  #waiting;
  #overdue = false; // a call has given up on the check, and its next attempt must not bypass it

  /**
   * @param {string} address
   * @param {(options: object) => grpc.Client} open returns a client with further options for its channel
   * @param {grpc.Metadata} metadata of every call
   */
  constructor(address, open, metadata) {
    this.#address = address;
    this.#open = open;
    this.#metadata = metadata;
    this.#current = this.#acquire(open({}));
  }

  /** @returns {number} */
  get #trip() {
    return trips.get(this.#address) ?? MAX_TRIP;
  }

  /**
   * start begins a call or a stream at once.
   * @template {import("node:events").EventEmitter} Call
   * @param {(client: grpc.Client, credentials: grpc.CallCredentials) => Call} begin
   * @param {() => void} onSent
   * @returns {Call}
   */
  start(begin, onSent) {
    let sent = -Infinity;
    const measure = () => trips.set(this.#address, Math.min(this.#trip, performance.now() - sent));
    const client = this.#current;
    const call = begin(client, this.#credentials(() => {
      process.nextTick(outlastGoaway, client); // gRPC picks a new connection before it has stored it
      sent = performance.now();
      trips.set(this.#address, this.#trip);
      onSent();
    }));
    this.#acquire(client);
    call.once("metadata", measure);
    if (call instanceof Readable) call.once("metadata", () => this.#gauge());
    return call.once("status", ({ code }) => {
      if (!withoutResponse.includes(code)) measure(); // an error comes without metadata
      if (code === grpc.status.DEADLINE_EXCEEDED) this.#gauge();
      this.#release(client);
    });
  }

  /**
   * #gauge times a health check, once for each client, if the router seems distant. It may only have been busy, and
   * calls with a short timeout would then never wait for a check.
   * @returns {void}
   */
  #gauge() {
    if (this.#trip <= HEAD_START || this.#gauged === this.#current || this.#closed) return;
    if (this.#current.getChannel().getConnectivityState(false) !== READY) return;
    this.#gauged = this.#current;
    const deadline = Date.now() + MAX_TRIP;
    this.start((client, credentials) => checkHealth(client, { credentials, deadline }, () => {}), () => {});
  }

  /**
   * gRPC requests the credentials of a call when it is about to send it over a connection. Before that, no router can
   * have executed the call.
   * @param {() => void} onSent
   * @returns {grpc.CallCredentials}
   */
  #credentials(onSent) {
    return grpc.credentials.createFromMetadataGenerator((_, done) => {
      onSent();
      done(null, this.#metadata);
    });
  }

  /**
   * afterCheck begins a check after a pause, and calls send when a call need not wait any more. Responses do not end a
   * pause, because they may have waited in the socket while the process was frozen.
   * @template T
   * @param {number} deadline of the call
   * @param {(intact?: boolean) => Promise<T> | T} send learns whether the check has confirmed its connection
   * @param {(expired: boolean) => T} late is called instead, at the deadline or after CONNECT_TIMEOUT
   * @param {() => void} [meanwhile] is called at once if the call has to wait
   * @returns {Promise<T> | T}
   */
  afterCheck(deadline, send, late, meanwhile) {
    const now = Date.now(); // The monotonic clock stands still while a machine is suspended.
    const left = deadline - now;
    const paused = Math.abs(now - this.#used) > Math.min(Math.max(QUIET_TRIPS * this.#trip, MIN_QUIET), MAX_QUIET);
    this.#used = now;
    if (paused && !this.#endCheck && trips.has(this.#address)) this.#check(this.#trip + Math.min(HEAD_START, left / 4));
    const waiting = this.#waiting;
    const hasty = left <= 3 * this.#trip; // too short for the check, a second connection and the call
    if (!waiting || (hasty && !this.#overdue)) return send();
    meanwhile?.();
    return new Promise((resolve) => {
      const proceed = (/** @type {boolean} */ intact) => {
        clearTimeout(timer);
        resolve(send(intact));
      };
      const timer = setTimeout(() => {
        waiting.delete(proceed);
        this.#overdue = true;
        resolve(late(left <= CONNECT_TIMEOUT));
        this.#finishClosing();
      }, Math.min(left, CONNECT_TIMEOUT));
      waiting.add(proceed);
    });
  }

  /**
   * #check lasts until one of the connections responds. Any response will do, such as the page of a proxy without a
   * route for health checks. It also ends when gRPC finds the first connection broken, and replaces it by itself.
   * @param {number} patience
   * @returns {void}
   */
  #check(patience) {
    const first = this.#acquire(this.#current);
    const checking = new AbortController();
    let sent = Infinity;
    /** @type {NodeJS.Timeout | undefined} */
    let timer;
    const credentials = this.#credentials(() => {
      sent = performance.now();
      timer ??= setTimeout(() => this.#trySecond(checking.signal), patience);
    });
    const responded = (/** @type {grpc.ServiceError | null} */ error) => {
      if (checking.signal.aborted) return;
      trips.set(this.#address, Math.min(Math.max(this.#trip, performance.now() - sent), MAX_TRIP));
      this.#use(first, error?.code !== grpc.status.UNAVAILABLE);
      this.#endCheck?.();
    };
    const call = checkHealth(first, { credentials }, responded);
    this.#waiting = new Set();
    this.#overdue = false;
    this.#endCheck = () => {
      this.#endCheck = undefined;
      checking.abort();
      clearTimeout(timer);
      call.cancel();
      this.#release(first);
    };
  }

  /**
   * #trySecond opens another connection, and ends the check when it is ready. Calls also use it while it fails, so
   * that they get its error without being sent, and go to the next router.
   * @param {AbortSignal} signal is aborted at the end of the check
   * @returns {void}
   */
  #trySecond(signal) {
    if (signal.aborted) return;
    const second = this.#acquire(this.#open({ "grpc.use_local_subchannel_pool": 1 }));
    // A client that is closed in the turn of the event loop in which it began to connect would stay connected for ever.
    signal.addEventListener("abort", () => setImmediate(() => this.#release(second)));
    const channel = second.getChannel();
    const watch = () => {
      if (signal.aborted) return;
      const state = channel.getConnectivityState(true);
      channel.watchConnectivityState(state, Infinity, () => process.nextTick(watch)); // outside of gRPC's own update
      if (state === READY || state === TRANSIENT_FAILURE) this.#use(second);
      if (state !== READY) return;
      this.#endCheck?.();
      this.#gauge();
    };
    watch();
  }

  /**
   * #use selects the client for waiting and new calls.
   * @param {grpc.Client} client
   * @param {boolean} [intact] the check has got a response through it, so calls that it carries can continue
   * @returns {void}
   */
  #use(client, intact = false) {
    this.#acquire(client);
    this.#release(this.#current);
    this.#current = client;
    for (const proceed of this.#waiting ?? []) proceed(intact);
    this.#waiting = undefined;
    this.#finishClosing();
  }

  /**
   * @param {grpc.Client} client
   * @returns {grpc.Client}
   */
  #acquire(client) {
    this.#users.set(client, (this.#users.get(client) ?? 0) + 1);
    return client;
  }

  /**
   * #release closes a client after its last user. The streams of a closed client would break at its next ping.
   * @param {grpc.Client} client
   * @returns {void}
   */
  #release(client) {
    const users = (this.#users.get(client) ?? 0) - 1;
    this.#users.set(client, users);
    if (users > 0) return;
    this.#users.delete(client);
    client.close();
  }

  /**
   * close lets all calls finish, also those that wait for a check.
   * @returns {void}
   */
  close() {
    if (this.#closed) return;
    this.#closed = true;
    this.#finishClosing();
  }

  /** @returns {void} */
  #finishClosing() {
    if (!this.#closed || this.#waiting?.size) return;
    this.#endCheck?.();
    this.#release(this.#current);
  }
}
