import { anotherUser } from "../login/identity.js";
import { TokenPace } from "../base/backoff.js";
import { guarded } from "../base/callback.js";
import { now } from "../base/clock.js";
import { isTemporary } from "./outbox.js";

/** @import { Authenticator } from "../login/authenticator.js" */

const tokenExpired = "token expired";
const unauthorized = "unauthorized"; // the default reason of handlers
// Another token can help after these errors of a join.
const tokenReasons = [
  tokenExpired, "token invalid", "token required", "not allowed by token", "not allowed for this user", unauthorized,
  "login required", anotherUser,
];

/** Renewal gives the latest token of a socket to one channel, and asks for a new one when the channel needs it. */
export class Renewal {
  /** @param {import("./channel.js").ChannelState} owner */
  constructor(owner) {
    this.owner = owner;
    this.inherits = false; // joins carry no token, because perhaps only the connect handler can verify it
    this.buffered = false; // the latest join has waited in a buffer of phoenix.js
    this.pace = new TokenPace();
    this.pushes = /** @type {Map<string | null, () => void>} */ (new Map()); // ends the wait for a reply, by the ref
    this.waiting = false; // for the authenticator
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined);
  }

  /** @returns {Authenticator | null} null if the application renews the token of this channel itself */
  get authenticator() {
    const { connection, wire } = this.owner;
    const params = connection.authenticator && guarded(connection.report, () => wire.params());
    return params?.token || params?.access_token ? null : connection.authenticator;
  }

  /** @returns {object} */
  params() {
    const { authenticator } = this;
    this.buffered = !this.owner.connection.isOpen; // it could reach the connection of another user
    if (!authenticator || this.inherits || this.buffered) return {};
    const text = authenticator.joinToken();
    return text === "" ? {} : { token: text };
  }

  /** @returns {boolean} */
  joinLacksToken() {
    return this.buffered && "token" in this.params();
  }

  /** @returns {void} */
  joined() {
    if (!this.inherits) this.pace = new TokenPace();
  }

  /** @returns {void} */
  expired() {
    void this.renew(true);
  }

  /** @type {(reason: unknown) => void} */
  joinRejected(reason) {
    if (!tokenReasons.includes(String(reason)) && !String(reason).startsWith("private channel:")) return;
    this.inherits = reason === "token invalid";
    this.renewIfDue(reason);
  }

  /** @type {(reason: unknown) => void} */
  channelFailed(reason) {
    this.cancel();
    if (reason === tokenExpired) this.renewIfDue(reason);
  }

  /** @type {(reply: import("../../phoenix.js").Reply, ref: string | null) => void} follows the reply to any push */
  replied({ status, response }, ref) {
    const reason = status === "error" && response?.reason;
    const own = this.pushes.get(ref);
    own?.();
    if (own && status === "ok") clearTimeout(this.timer);
    if (reason === tokenExpired || reason === unauthorized || (own && isTemporary(reason))) this.renewWhenDue(reason);
  }

  /** @type {(reason: unknown) => void} */
  renewIfDue(reason) {
    if (!this.waiting && this.pace.take()) void this.renew(reason === tokenExpired);
  }

  /** @type {(reason: unknown) => void} is for a joined channel, whose need the edge may not report again */
  renewWhenDue(reason) {
    if (!this.authenticator || this.waiting || !this.owner.isJoined) return;
    const wait = this.pace.notBefore - now();
    clearTimeout(this.timer);
    if (wait > 0) this.timer = setTimeout(() => this.renewWhenDue(reason), wait);
    else this.renewIfDue(reason);
  }

  /** @returns {void} follows the end of a join */
  cancel() {
    clearTimeout(this.timer);
    for (const end of this.pushes.values()) end();
  }

  /** @type {(expired: boolean) => Promise<void>} */
  async renew(expired) {
    const { authenticator } = this;
    if (!authenticator || this.waiting) return;
    this.waiting = true;
    const obtained = await authenticator.obtain(expired).finally(() => (this.waiting = false));
    if (obtained) await this.push();
  }

  /** @returns {Promise<void>} */
  async refresh() {
    if (this.authenticator) this.owner.joinNow();
    await this.push();
  }

  /** @returns {Promise<void>} waits for a reply, or until the token has ended the channel */
  async push() {
    const { owner, pushes } = this;
    const { wire } = owner.connection;
    const token = this.authenticator?.token.text;
    if (!token || !owner.isJoined) return;
    const ref = wire.makeRef();
    await new Promise((resolve) => {
      const timer = setTimeout(resolve, wire.timing.timeout);
      pushes.set(ref, () => resolve(clearTimeout(timer)));
      owner.write("skein:token", { token }, ref);
    });
    pushes.delete(ref);
  }
}
