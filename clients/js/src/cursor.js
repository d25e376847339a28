import { reporter } from "./callback.js";
import { Loader } from "./loader.js";

/** @import { JoinReply } from "../phoenix.js" */
/** @import { ChannelState } from "./channel.js" */

const cursorEvent = "skein:cursor";
const nowhere = "s:0:1"; // no history has this position, so the next join reports a gap
const maxConnections = 8; // earlier connections whose own messages the edge leaves out
const maxConnectionsSize = 1024; // bytes of JSON; the edge ignores a longer list

/**
 * Cursor follows the position of a channel in the history of its topic. The server replies to each
 * join with a position, and each broadcast moves it.
 */
export class Cursor {
  /**
   * @param {ChannelState} owner
   * @param {import("../index.js").ResumeOptions} options
   */
  constructor(owner, { since = null, onGap, onLoad, onError }) {
    this.owner = owner;
    this.position = since; // of the latest message
    this.beforeGap = since; // while a loader has not succeeded
    this.started = since !== null; // false until there are messages that can be missed
    this.connections = /** @type {string[]} */ ([]);
    this.everyOffset = false; // older edges skip the offsets of binary and own messages
    this.mayJump = false; // there may be such messages
    this.onGap = new Loader(owner, onGap, reporter(onError));
    this.onLoad = new Loader(owner, onLoad, reporter(onError));
  }

  /** @returns {string | null} the position up to which the application has everything, and which it may store */
  get loaded() {
    return this.onGap.unfinished || this.onLoad.unfinished ? this.beforeGap : this.position;
  }

  /** @type {(position: string | null, connections: string[]) => void} continues an earlier page, unless there is a since */
  restore(position, connections) {
    this.connections = connections;
    if (!this.started) [this.position, this.started] = [position, position !== null];
  }

  /** @returns {object} */
  params() {
    return { _skein: { since: this.position, connections: this.connections } };
  }

  /** @type {(reply: NonNullable<JoinReply["_skein"]>) => void} */
  joined({ cursor, recovered, connection }) {
    const first = !this.started;
    const gap = this.started && (this.position === null || !recovered);
    this.beforeGap = this.loaded;
    [this.position, this.started, this.everyOffset] = [cursor ?? null, true, connection !== undefined];
    if (connection) this.remember(connection);
    if (gap) this.onGap.start();
    if (gap || first) this.onLoad.start();
    this.owner.store?.saveCursor();
  }

  /** @type {(connection: string) => void} */
  remember(connection) {
    this.connections = [...new Set([connection, ...this.connections])].slice(0, maxConnections);
    while (JSON.stringify(this.connections).length > maxConnectionsSize) this.connections.pop();
  }

  /** @returns {void} */
  forgetConnections() {
    this.connections = [];
  }

  /** @returns {void} */
  expectJump() {
    this.mayJump = true;
  }

  /** @type {(event: string, payload: unknown, ref?: string | null, joinRef?: string | null) => boolean} reports whether the application gets a frame */
  accepts(event, payload, ref, joinRef) {
    const positioned = typeof ref === "string" && ref[1] === ":"; // the refs of replies are numbers
    const binary = !joinRef && (payload instanceof ArrayBuffer || "_skein_b64" in Object(payload)); // the latter over long-poll
    if (binary) this.expectJump();
    if ((positioned || binary) && !this.owner.channel.isJoined()) return false; // of a join that was given up; the next one repeats it
    return !positioned || this.advance(event, ref);
  }

  /** @type {(event: string, position: string) => boolean} reports whether the message is the next one */
  advance(event, position) {
    const steps = distance(this.position, position);
    if (steps <= 0) return false;
    if (steps === 1 || (steps > 1 && !this.everyOffset && (this.mayJump || event === cursorEvent))) {
      this.position = position;
      this.owner.store?.saveCursor();
      return true;
    }
    if (Number.isNaN(steps)) this.position = nowhere;
    this.owner.rejoin();
    return false;
  }

  /** @returns {void} */
  close() {
    this.onGap.stop();
    this.onLoad.stop();
  }
}

/**
 * distance returns the number of messages between two positions, or NaN if their epochs differ.
 * @type {(from: string | null, to: string) => number}
 */
function distance(from, to) {
  const [a, b] = [String(from).split(":"), to.split(":")];
  return a[1] === b[1] ? parseInt(b[2], 36) - parseInt(a[2], 36) : NaN;
}
