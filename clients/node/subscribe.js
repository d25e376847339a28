// Streams that continue at another router. They follow the same rules as in the Go client (client/subscribe.go).

import console from "node:console";
import { performance } from "node:perf_hooks";
import { SkeinError } from "./error.js";
import { pause } from "./pause.js";

/**
 * @typedef {import("./index.js").Subscription} Subscription
 * @typedef {import("./index.js").SkeinError & {during(operation: string): Error}} Failure
 *
 * @typedef {object} Response of a subscription or of a watch of presences
 * @property {{router: string, continued?: boolean}} [subscribed]
 * @property {{topic: string, cursor: string, recovered: boolean}} [resumed]
 * @property {{topic: string, cursor: string}} [message]
 * @property {{topic: string}} [erased]
 * @property {object} [moving]
 * @property {string} [resumeToken]
 * @property {boolean} [state]
 * @property {Failure} [error] only in the last one
 *
 * @typedef {Pick<Subscription, "signal" | "onInterrupted"> & {warns?: boolean}} StreamOptions With warns, a stream
 *   that keeps failing prints a warning.
 *
 * @typedef {{address: string, failover(): void}} Router
 * @typedef {object} Routers
 * @property {number} count
 * @property {AbortSignal} closing
 * @property {() => Router} current
 * @property {(router: Router, method: string, request: object, signal: AbortSignal) => AsyncIterable<Response>} receive
 */

// With these errors, further attempts to subscribe would fail as well.
const finalCodes = new Set(["INVALID_ARGUMENT", "UNAUTHENTICATED", "PERMISSION_DENIED", "UNIMPLEMENTED"]);
// With these errors, a router ends a subscription only because messages were lost.
const lossCodes = new Set(["RESOURCE_EXHAUSTED", "ABORTED"]);
// For this many milliseconds, a subscription that has moved may look for a router without an interruption.
const MOVE_PATIENCE = 10_000;
// Routers keep such a subscription for this many milliseconds.
const KEEP_TIME = 60_000;
// After this many seconds without a heartbeat, a stream counts as broken. The pings of gRPC end at a proxy. The time
// doubles until a message arrives, because a large one may need longer.
const SILENCE = 15;
const MAX_SILENCE = 240;
// A confirmed stream must last this many milliseconds to end the backoff of such streams.
const STEADY_TIME = 1000;
// After all routers have failed this often, which takes a few seconds, a stream without onInterrupted prints a warning.
const QUIET_ROUNDS = 6;

/**
 * watched returns routers whose streams end when they fall silent.
 * @param {Routers} routers
 * @param {number} silence in seconds
 * @returns {Routers}
 */
function watched(routers, silence) {
  let limit = silence;
  return {
    count: routers.count,
    closing: routers.closing,
    current: () => routers.current(),
    async *receive(router, method, request, signal) {
      const silent = new AbortController();
      let seconds = 0; // as ticks, so that a blocked event loop counts only once
      let due = true;
      const ticks = setInterval(() => due && ++seconds > limit && silent.abort(), 1000).unref();
      const end = () => silent.abort();
      signal.addEventListener("abort", end);
      try {
        for await (const response of routers.receive(router, method, request, silent.signal)) {
          if (response.message) limit = silence;
          if (response.error && seconds > limit) {
            limit = Math.min(2 * limit, MAX_SILENCE);
            Object.assign(response.error, { code: "UNAVAILABLE", message: "the router has stopped responding" });
          }
          due = false;
          yield response;
          seconds = 0;
          due = true;
        }
      } finally {
        clearInterval(ticks);
        signal.removeEventListener("abort", end);
      }
    },
  };
}

/**
 * Interruptions reports errors, unless the subscription may continue without a loss. Without the announcement of a
 * move, which a slow reader can miss, the next attempt decides.
 */
class Interruptions {
  /** The router has announced that another one keeps the subscription. */
  moving = false;
  /** A router has confirmed the current stream. */
  #resumable = false;
  /** @type {{error: import("./index.js").SkeinError, at: number} | undefined} how such a stream has ended */
  #withheld;
  #onInterrupted;
  #patience;

  /**
   * @param {Subscription["onInterrupted"]} onInterrupted
   * @param {number} patience how many milliseconds a move may take
   */
  constructor(onInterrupted, patience) {
    this.#patience = patience;
    this.#onInterrupted = onInterrupted;
  }

  /** @param {import("./index.js").SkeinError} error */
  async failed(error) {
    const resumable = this.#resumable;
    this.#resumable = false;
    if (resumable && !lossCodes.has(error.code)) {
      this.#withheld = { error, at: Date.now() };
    } else if (!(this.#withheld && this.moving && Date.now() - this.#withheld.at < this.#patience)) {
      await this.#reportWithheld();
      await this.#onInterrupted?.(error);
    }
  }

  /** @param {Response} response that confirms a stream */
  async subscribed({ subscribed }) {
    if (!subscribed?.continued) await this.#reportWithheld();
    this.#withheld = undefined;
    this.#resumable = true;
    this.moving = false;
  }

  async #reportWithheld() {
    const withheld = this.#withheld;
    this.#withheld = undefined;
    if (withheld) await this.#onInterrupted?.(withheld.error);
  }
}

/**
 * lost returns the error that ends a subscription whose caller has no function for a loss.
 * @param {string} explanation
 * @returns {Error}
 */
const lost = (explanation) => new SkeinError(`subscribe: messages may be lost${explanation}`, { code: "DATA_LOSS" });

/** @type {(cause: Error) => never} */
const failAfterInterruption = (cause) => {
  throw lost(` after an interruption (${cause.message}); to continue after one, pass onInterrupted`);
};

/**
 * subscribe yields the messages of a subscription, as the routers send them.
 * @param {Routers} routers
 * @param {Subscription} subscription
 * @param {number} extra milliseconds that failureTimeout adds to the waits for a router
 * @returns {AsyncGenerator<object, void, void>}
 */
export async function* subscribe(routers, subscription, extra = 0) {
  const { topics = [], since = {}, signal, onSubscribed, onInterrupted, onGap } = subscription;
  const cursors = new Map(Object.entries(since));
  const lacksCursor = topics.some((pattern) => !cursors.has(pattern));
  // Giving up is final, so it waits for as long as a router can continue the subscription.
  const interruptions = onInterrupted
    ? new Interruptions(onInterrupted, MOVE_PATIENCE + extra)
    : new Interruptions(lacksCursor ? failAfterInterruption : undefined, KEEP_TIME);
  /** @param {string} topic */
  const reportGap = async (topic) => {
    if (onGap) return onGap(topic);
    const reported = onInterrupted && !cursors.has(topic); // a router reports an erasure as an interruption too
    if (!reported) throw lost(`, because the history of "${topic}" has a gap; to continue after one, pass onGap`);
  };
  let resumeToken = "";
  const request = () => ({
    topics: [
      ...topics.map((pattern) => ({ pattern })),
      ...Array.from(cursors, ([pattern, cursor]) => ({ pattern, since: cursor })),
    ],
    resumeToken,
  });
  // The first confirmation waits for the positions of empty cursors. If the stream broke before they arrive, the next
  // one would begin later, and skip messages that the application was promised.
  const empty = new Set(Object.keys(since).filter((topic) => since[topic] === ""));
  let router = "";
  let confirmed = false;
  const confirm = () => {
    confirmed = true;
    return onSubscribed?.(router);
  };
  /** @type {StreamOptions} */
  const options = {
    signal,
    onInterrupted: (error) => (confirmed ? interruptions.failed(error) : onInterrupted?.(error)),
    warns: !onInterrupted,
  };
  for await (const response of stream(watched(routers, SILENCE + extra / 1000), "subscribe", request, options)) {
    const { subscribed, resumed, erased, message, moving } = response;
    resumeToken = response.resumeToken ?? "";
    if (message) {
      if (!confirmed) await confirm();
      yield message;
      // A message that skips the history has no cursor.
      if (message.cursor && cursors.has(message.topic)) cursors.set(message.topic, message.cursor);
    } else if (subscribed) {
      await interruptions.subscribed(response);
      router = subscribed.router;
      if (confirmed || empty.size === 0) await confirm();
    } else if (resumed) {
      cursors.set(resumed.topic, resumed.cursor);
      empty.delete(resumed.topic);
      const gap = !resumed.recovered;
      if (!confirmed && (gap || empty.size === 0)) await confirm();
      if (gap) await reportGap(resumed.topic);
    } else if (erased) {
      if (!confirmed) await confirm();
      await reportGap(erased.topic);
    } else if (moving) {
      interruptions.moving = true;
    }
  }
}

/**
 * stream yields the responses of a stream, and opens it again with a new request after each interruption.
 * @param {Routers} routers
 * @param {string} method
 * @param {() => object} request
 * @param {StreamOptions} options
 * @returns {AsyncGenerator<Response, void, void>}
 */
export async function* stream(routers, method, request, { signal, onInterrupted, warns }) {
  const stop = AbortSignal.any([routers.closing, ...(signal ? [signal] : [])]);
  for (let failures = 0, brief = 0; !stop.aborted; ) {
    const router = routers.current();
    const began = performance.now();
    let active = false;
    let last;
    for await (const response of routers.receive(router, method, request(), stop)) {
      if (stop.aborted) return;
      active ||= Boolean(response.subscribed ?? response.state);
      last = response;
      if (!response.error) yield response;
    }
    const error = /** @type {Failure} */ (last?.error);
    if (finalCodes.has(error.code)) throw error.during(`${method} through ${router.address}`);
    // A router can confirm each attempt and then fail, as when it cannot read the history of one topic.
    if (lossCodes.has(error.code) || performance.now() - began >= STEADY_TIME) brief = 0;
    failures = active ? brief++ : failures + 1;
    await onInterrupted?.(error);
    if (warns && failures === QUIET_ROUNDS * routers.count) {
      console.warn(`@skein-mesh/server: ${method} through ${router.address} keeps failing, retrying: ${error.message}`);
    }
    if (!active || !lossCodes.has(error.code)) router.failover();
    if (active || failures >= routers.count) await pause(Math.floor(failures / routers.count), Infinity, stop);
  }
}
