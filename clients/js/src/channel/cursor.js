/** @import { JoinReply } from "../../phoenix.js" */
/** @import { Frame } from "../connection/wire.js" */

const cursorEvent = "skein:cursor";
const nowhere = "s:0:1"; // no history has this position, so the next join reports a gap
const maxConnections = 8; // earlier connections whose own messages the edge leaves out
const maxConnectionsSize = 1024; // bytes of JSON; the edge ignores a longer list

/**
 * positionOf returns the position in the ref of a broadcast. The refs of replies are numbers.
 * @type {(frame: Frame) => string | undefined}
 */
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
    /** The position of the latest message. */
    this.position = since;
    this.connections = /** @type {string[]} */ ([]);
    /** Whether the edge sends every offset. Older edges skip those of binary and own messages. */
    this.everyOffset = false;
    /** Whether there may be such messages. */
    this.mayJump = false;
  }

  /** @returns {object} */
  params() {
    return { _skein: { since: this.position, connections: this.connections } };
  }

  /**
   * joined returns the position that the join continues without a gap.
   * @type {(reply: NonNullable<JoinReply["_skein"]>) => string | null}
   */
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

  /**
   * accepts reports whether the application gets a frame.
   * @type {(frame: Frame) => boolean}
   */
  accepts(frame) {
    const { event, payload } = frame;
    const position = positionOf(frame);
    // Over long-poll, binary data is in the field _skein_b64.
    const binary = !frame.join_ref && (payload instanceof ArrayBuffer || "_skein_b64" in Object(payload));
    if (binary) this.expectJump();
    // The next join repeats the messages of one that was given up.
    if ((position || binary) && !this.owner.isJoined) return false;
    return !position || this.advance(event, position);
  }

  /**
   * advance reports whether the message is the next one.
   * @type {(event: string, position: string) => boolean}
   */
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

  /**
   * earliest returns the position that is farthest behind.
   * @type {(positions: (string | null)[]) => string | null}
   */
  earliest(positions) {
    const ofOtherEpoch = positions.find((position) => Number.isNaN(distance(position, this.position)));
    if (ofOtherEpoch !== undefined) return ofOtherEpoch;
    return positions.reduce((a, b) => (distance(a, b) < 0 ? b : a));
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
