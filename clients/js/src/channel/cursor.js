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
    /**
     * The ids of the channel's latest connections, newest first. A replay leaves out the messages that excluded them.
     * @type {string[]}
     */
    this.connections = [];
    /** Whether the edge sends every offset. Older edges skip those of binary messages and of the client's own ones. */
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
    this.position = cursor ?? null;
    this.everyOffset = connection !== undefined; // older edges do not name the connection either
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
   * receive moves the cursor for a broadcast. It returns false for a frame that the application must not get.
   * @type {(frame: Frame) => boolean}
   */
  receive(frame) {
    const { event, payload } = frame;
    const position = positionOf(frame);

    // A binary broadcast has no position. Over long-poll, its data is in the field _skein_b64.
    const isBinary = !frame.join_ref && (payload instanceof ArrayBuffer || "_skein_b64" in Object(payload));
    if (isBinary) this.expectJump();

    // These broadcasts belong to a join that was given up. The next join replays them.
    if ((position || isBinary) && !this.owner.isJoined) return false;

    return position ? this.advance(event, position) : true;
  }

  /**
   * advance reports whether the message is the next one.
   * @type {(event: string, position: string) => boolean}
   */
  advance(event, position) {
    const steps = distance(this.position, position);
    if (steps <= 0) return false; // a duplicate

    const isHarmlessJump = steps > 1 && !this.everyOffset && (this.mayJump || event === cursorEvent);
    if (steps === 1 || isHarmlessJump) {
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
  const [, fromEpoch, fromOffset] = String(from).split(":");
  const [, toEpoch, toOffset] = String(to).split(":");
  return fromEpoch === toEpoch ? parseInt(toOffset, 36) - parseInt(fromOffset, 36) : NaN;
}
