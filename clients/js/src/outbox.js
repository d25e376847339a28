import { repeatAfterMs, retryTime } from "./backoff.js";
import { SendError, wireText } from "./message.js";

/** @import { Reply } from "../phoenix.js" */
/** @import { ChannelState } from "./channel.js" */

/**
 * @typedef {object} Attempts
 * @property {import("./login.js").Login} login of its author
 * @property {AbortSignal} [signal]
 * @property {(response: unknown) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {string[]} refs the numbers in the refs of its attempts
 * @property {number} suspicion see SizeGuard
 * @property {() => void} [abort]
 *
 * @typedef {import("./message.js").Content & Attempts} Outgoing
 */

const maxQueued = 5000; // messages of one channel
const maxQueuedSize = 16 * 2 ** 20; // their bytes, or characters of JSON
const maxInFlight = 32; // messages; long-poll combines them in a request of at most 1 MiB
const maxInFlightSize = 64 * 2 ** 10;
const temporaryReasons = ["unavailable", "overloaded", "timeout", "earlier push failed", "unmatched topic", "token expired"];

/** @type {(reason: unknown) => boolean} */
export const isTemporary = (reason) => temporaryReasons.includes(String(reason));

/** @type {(ref: string | null) => string} */
const numberOf = (ref) => String(ref).split(";")[0];

/**
 * Outbox has the messages of a channel that have no final reply. It sends them in rounds. A round
 * begins with the oldest message, and ends with a temporary error or with its join. It has no
 * timeout: the edge replies to each push of a join, so a copy would only wait behind the original.
 * The outbox writes only to a joined channel, because a copy in a buffer of phoenix.js could
 * overtake a later round.
 */
export class Outbox {
  /** @param {ChannelState} owner */
  constructor(owner) {
    this.owner = owner;
    this.queue = /** @type {Set<Outgoing>} */ (new Set());
    this.size = 0;
    this.attempts = /** @type {Map<string, Outgoing>} */ (new Map()); // of all rounds, by the number in the ref
    this.round = /** @type {Set<Outgoing>} */ (new Set()); // the beginning of the queue, which is in transit
    this.failures = 0; // since the last final reply
    this.pause = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined); // before the next round
  }

  /** @returns {Outgoing | undefined} the oldest message, unless the channel has to wait anyway */
  get next() {
    const { channel, socket } = this.owner;
    const ready = channel.canPush() && this.pause === undefined && socket.logins.compare(socket.logins.connected) === "same";
    return ready ? this.queue.values().next().value : undefined;
  }

  /** @type {(ref: string | null) => Outgoing | undefined} */
  find(ref) {
    return this.attempts.get(numberOf(ref));
  }

  /** @type {(message: Outgoing) => void} */
  add(message) {
    if (this.queue.size >= maxQueued || (this.queue.size > 0 && this.size + message.size > maxQueuedSize)) throw new SendError(message.event, "queue full");
    message.abort = () => this.fail(message, message.signal?.reason);
    message.signal?.addEventListener("abort", message.abort);
    this.queue.add(message);
    this.size += message.size;
    this.owner.store?.saveMessages();
    this.flush();
  }

  /** @type {(messages: Outgoing[]) => void} adds the messages of an earlier page, before the first join */
  prepend(messages) {
    this.queue = new Set([...messages, ...this.queue]);
    for (const { size } of messages) this.size += size;
  }

  /** @type {(message: Outgoing) => void} */
  remove(message) {
    if (message.abort) message.signal?.removeEventListener("abort", message.abort);
    for (const ref of message.refs) this.attempts.delete(ref);
    this.round.delete(message);
    this.queue.delete(message);
    this.size -= message.size;
    if (this.queue.size === 0) this.endPause();
    this.owner.socket.sizes.passed(message);
    this.owner.store?.saveMessages({ removal: true });
  }

  /** @type {(message: Outgoing, error: unknown) => void} */
  fail(message, error) {
    this.remove(message);
    message.reject(error);
    this.flushSoon(); // the same signal may abort further messages
  }

  /** @type {(message: Outgoing, reason: string) => void} */
  giveUp(message, reason) {
    this.fail(message, new SendError(message.event, reason));
  }

  /** @returns {void} */
  dismissOtherUsers() {
    for (const message of this.queue) {
      if (this.owner.socket.logins.compare(message.login) === "other") this.giveUp(message, "user changed");
    }
    this.flushSoon();
  }

  /** @returns {void} */
  close() {
    for (const message of this.queue) this.giveUp(message, "channel closed");
  }

  /** @returns {void} ends the round, because its join has ended. A pause continues: the backend is still busy. */
  interrupt() {
    this.round.clear();
    this.owner.socket.sizes.passed();
  }

  /** @returns {void} */
  endPause() {
    clearTimeout(this.pause);
    this.pause = undefined;
  }

  /** @returns {void} */
  flushSoon() {
    void Promise.resolve().then(() => this.flush());
  }

  /** @returns {void} */
  flush() {
    if (!this.next) return;
    const { round } = this;
    const { logins, sizes } = this.owner.socket;
    let size = 0;
    for (const message of this.queue) {
      size += message.size;
      if (round.has(message)) continue;
      // After a failure, one message finds out whether the next attempt succeeds.
      if (round.size > 0 && (this.failures > 0 || round.size >= maxInFlight || size > maxInFlightSize)) return;
      if (logins.compare(message.login) !== "same" || !sizes.admits(message)) return;
      this.transmit(message);
    }
  }

  /** @type {(message: Outgoing) => void} */
  transmit(message) {
    const { channel, cursor } = this.owner;
    const { socket } = channel;
    const { payload } = message;
    const [topic, event, key] = [channel.topic, message.event, message.key].map((text) => wireText(socket, payload, text));
    const number = socket.makeRef();
    const ref = `${number}${this.round.size > 0 ? ";next" : ""};key=${key}`;
    this.round.add(message);
    message.refs.push(number);
    this.attempts.set(number, message);
    cursor?.expectJump();
    try {
      socket.push({ topic, event, payload, ref, join_ref: channel.joinRef() }, channel);
    } catch (error) {
      this.fail(message, error); // it cannot be encoded
    }
  }

  /** @type {(reply: Reply, ref: string | null) => void} */
  replied(reply, ref) {
    const message = this.find(ref);
    if (!message) return;
    const reason = reply.response?.reason;
    if (reply.status === "error" && isTemporary(reason)) {
      if (this.round.has(message) && message.refs.at(-1) === numberOf(ref)) this.postpone(message, reply); // otherwise of an earlier round
      return;
    }
    this.failures = 0;
    this.remove(message);
    if (reply.status === "ok") message.resolve(reply.response);
    else message.reject(new SendError(message.event, typeof reason === "string" ? reason : reply.status, reply));
    this.flush();
  }

  /** @type {(message: Outgoing, reply: Reply) => void} ends the round, whose later pushes the edge refuses too */
  postpone(message, reply) {
    this.round.clear();
    this.owner.socket.sizes.passed(message);
    this.pause = setTimeout(() => {
      this.endPause();
      this.flush();
    }, Math.max(repeatAfterMs(this.failures++), retryTime(reply.response)));
  }
}
