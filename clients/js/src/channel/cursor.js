/** @import { JoinReply } from "../../phoenix.js" */
/** @import { Frame } from "../connection/wire.js" */

const cursorEvent = "skein:cursor";
const nowhere = "s:0:1"; // no history has this position, so the next join reports a gap
const maxConnections = 8; // earlier connections whose own messages the edge leaves out
const maxConnectionsSize = 1024; // bytes of JSON; the edge ignores a longer list

/** @type {(frame: Frame) => string | undefined} The refs of replies are numbers. */
export const positionOf = ({ ref }) => (typeof ref === "string" && ref[1] === ":" ? ref : undefined);

/**
 * Cursor follows the position of a channel in the history of its topic. The server replies to each
 * join with a position, and each broadcast moves it.
 */
export class Cursor {
  /**
   * @param {import("./channel.js").ChannelState} owner
   * @param {string | null} since
   */
  constructor(owner, since) {
    this.owner = owner;
    this.position = since; // of the latest message
    this.connections = /** @type {string[]} */ ([]);
    this.everyOffset = false; // older edges skip the offsets of binary and own messages
    this.mayJump = false; // there may be such messages
  }

  /** @returns {object} */
  params() {
    return { _skein: { since: this.position, connections: this.connections } };
  }

  /** @type {(reply: NonNullable<JoinReply["_skein"]>) => string | null} returns the position that the join continues without a gap */
  joined({ cursor, recovered, connection }) {
    const continued = recovered ? this.position : null;
    [this.position, this.everyOffset] = [cursor ?? null, connection !== undefined];
    if (connection) this.remember(connection);
    return continued;
  }

  /** @type {(connection: string) => void} */
  remember(connection) {
    this.connections = [...new Set([connection, ...this.connections])].slice(0, maxConnections);
    while (JSON.stringify(this.connections).length > maxConnectionsSize) this.connections.pop();
  }

  /** @type {(also: { position: boolean }) => void} */
  forget({ position }) {
    this.connections = [];
    if (position) this.position = null;
  }

  /** @returns {void} */
  expectJump() {
    this.mayJump = true;
  }

  /** @type {(frame: Frame) => boolean} reports whether the application gets a frame */
  accepts(frame) {
    const { event, payload } = frame;
    const position = positionOf(frame);
    const binary = !frame.join_ref && (payload instanceof ArrayBuffer || "_skein_b64" in Object(payload)); // the latter over long-poll
    if (binary) this.expectJump();
    if ((position || binary) && !this.owner.isJoined) return false; // of a join that was given up; the next one repeats it
    return !position || this.advance(event, position);
  }

  /** @type {(event: string, position: string) => boolean} reports whether the message is the next one */
  advance(event, position) {
    const steps = distance(this.position, position);
    if (steps <= 0) return false;
    if (steps === 1 || (steps > 1 && !this.everyOffset && (this.mayJump || event === cursorEvent))) {
      this.position = position;
      return true;
    }
    if (Number.isNaN(steps)) this.position = nowhere;
    this.owner.abandon("messages missing");
    return false;
  }

  /** @type {(positions: (string | null)[]) => string | null} returns the one that is farthest behind */
  earliest(positions) {
    const foreign = positions.find((position) => Number.isNaN(distance(position, this.position)));
    return foreign === undefined ? positions.reduce((a, b) => (distance(a, b) < 0 ? b : a)) : foreign;
  }
}

/**
 * distance returns the number of messages between two positions, or NaN if their epochs differ.
 * @type {(from: string | null, to: string | null) => number}
 */
function distance(from, to) {
  const [a, b] = [String(from).split(":"), String(to).split(":")];
  return a[1] === b[1] ? parseInt(b[2], 36) - parseInt(a[2], 36) : NaN;
}
