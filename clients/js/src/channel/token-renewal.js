import { TokenPace } from "../base/backoff.js";
import { guarded } from "../base/callback.js";
import { now } from "../base/clock.js";
import { anotherUser } from "../login/admission.js";
import { isTemporary } from "./outbox.js";

/** @import { Tokens } from "../login/authenticator.js" */

const tokenExpired = "token expired";
const unauthorized = "unauthorized"; // the default reason of handlers
// Another token can help after these errors of a join.
const tokenReasons = [
  tokenExpired, "token invalid", "token required", "not allowed by token", "not allowed for this user", unauthorized,
  "login required", anotherUser,
];

/**
 * TokenRenewal gives the latest token of a socket to one channel, and asks for a new one when the channel needs it.
 * It has two independent jobs.
 *
 * First, it renews a token that the edge has refused, or has called expired. A renewal passes through these states:
 *
 *   idle       Nothing is under way.
 *   paused     A joined channel needs a token, but has asked for one recently. The timer waits for the next turn.
 *   waiting    The socket is requesting the token. Further reasons to renew it are ignored.
 *   pushed     The token is on its way to the edge, and pushes has its ref. Only a joined channel needs this step,
 *              because the next join carries the latest token anyway.
 *
 * Second, it holds the join of a channel that returns after the server has closed it, because the old token may have
 * outdated rights. The field freshToken has the states of that hold.
 */
export class TokenRenewal {
  /** @param {import("./channel.js").ChannelState} owner */
  constructor(owner) {
    this.owner = owner;

    /**
     * Whether joins carry no token, and so inherit the user of the connection. That is worth a try after the edge has
     * called a token invalid, because perhaps only the connect handler can verify it.
     */
    this.inherits = false;
    /** Whether the latest join began without a connection, and so has waited in a buffer of phoenix.js. */
    this.buffered = false;

    /**
     * The pace sets a growing pause between this channel's requests for tokens, so that a channel that fails again and
     * again does not flood the backend.
     */
    this.pace = new TokenPace();
    /**
     * For the ref of each pushed token, a function that ends the wait for its reply, with the result of push.
     * @type {Map<string | null, (isReplaced: boolean) => void>}
     */
    this.pushes = new Map();
    /** Whether a renewal is waiting for its token. */
    this.waiting = false;
    /**
     * The next join may begin only while this is "not needed". holdJoin makes it "needed", and releaseJoin makes it
     * "requested" until the request has ended.
     * @type {"not needed" | "needed" | "requested"}
     */
    this.freshToken = "not needed";
    /**
     * The timer of a paused renewal.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
  }

  /**
   * The tokens of the socket. They are null without getToken, and if the application puts a token of its own into the
   * parameters of this channel.
   * @returns {Tokens | null}
   */
  get tokens() {
    const { connection, wire } = this.owner;
    const { tokens } = connection.identity;
    const params = tokens && guarded(connection.report, () => wire.params());
    return params?.token || params?.access_token ? null : tokens;
  }

  /**
   * params returns the token for a join that begins now, and notes whether that join is buffered. A buffered join
   * gets no token, because it could reach the connection of another user.
   * @returns {object}
   */
  params() {
    const { tokens } = this;
    this.buffered = !this.owner.connection.isOpen;
    if (!tokens || this.inherits || this.buffered) return {};

    const text = tokens.joinToken();
    return text === "" ? {} : { token: text };
  }

  /**
   * holdJoin makes the next join wait for a new token.
   * @returns {void}
   */
  holdJoin() {
    if (this.freshToken === "not needed" && this.tokens) this.freshToken = "needed";
  }

  /**
   * releaseJoin requests the token for a held join, and then joins. A failed request counts as a failed join, so the
   * next attempt follows after the usual pause.
   * @returns {Promise<void>}
   */
  async releaseJoin() {
    const { owner } = this;
    if (this.freshToken !== "needed" || !owner.connection.isOpen) return;

    this.freshToken = "requested";
    const isRenewed = await owner.connection.identity.tokens?.renew();
    this.freshToken = isRenewed ? "not needed" : "needed";
    if (owner.ended) return;

    if (isRenewed) owner.joinNow();
    else owner.pause();
    owner.onChange();
  }

  /**
   * opened gives up a buffered join that needs a token on the new connection. The next join carries that token.
   * @returns {void}
   */
  opened() {
    if (!this.buffered) return;

    const params = this.params();
    if ("token" in params) this.owner.abandon("token missing");
  }

  /**
   * joined resets the pace, unless the join has succeeded only by leaving the token out.
   * @returns {void}
   */
  joined() {
    if (!this.inherits) this.pace = new TokenPace();
  }

  /**
   * expired handles the edge's notice that the token of the joined channel has expired.
   * @returns {void}
   */
  expired() {
    void this.renewNow(tokenExpired);
  }

  /**
   * joinRejected asks for a new token if the edge's reason suggests that another one could help.
   * @type {(reason: unknown) => void}
   */
  joinRejected(reason) {
    const tokenMayHelp = tokenReasons.includes(String(reason)) || String(reason).startsWith("private channel:");
    if (!tokenMayHelp) return;

    this.inherits = reason === "token invalid";
    this.renewUnlessPaused(reason);
  }

  /**
   * channelFailed ends what belongs to the failed join, and asks for a new token if the old one has expired.
   * @type {(reason: unknown) => void}
   */
  channelFailed(reason) {
    this.cancel();
    if (reason === tokenExpired) this.renewUnlessPaused(reason);
  }

  /**
   * replied checks the reply to any push, be it a message or a token, for a reason to renew the token.
   * @type {(reply: import("../../phoenix.js").Reply, ref: string | null) => void}
   */
  replied({ status, response }, ref) {
    const reason = status === "error" && response?.reason;
    const endTokenPush = this.pushes.get(ref);
    endTokenPush?.(status === "ok");

    // The edge has accepted a token, so a paused renewal is no longer needed.
    if (endTokenPush && status === "ok") clearTimeout(this.timer);

    const mustRepeatPush = endTokenPush && isTemporary(reason);
    if (reason === tokenExpired || reason === unauthorized || mustRepeatPush) this.renewAfterPause(reason);
  }

  /**
   * renewUnlessPaused does nothing while the pace forbids a request. That suits a channel that is not joined, because
   * its next join fails for the same reason, and asks again.
   * @type {(reason: unknown) => void}
   */
  renewUnlessPaused(reason) {
    if (this.waiting) return;

    const isDue = this.pace.take();
    if (isDue) void this.renewNow(reason);
  }

  /**
   * renewAfterPause waits until the pace allows a request. A joined channel needs that, because the edge may not
   * report the problem again.
   * @type {(reason: unknown) => void}
   */
  renewAfterPause(reason) {
    if (!this.tokens || this.waiting || !this.owner.isJoined) return;

    const wait = this.pace.notBefore - now();
    clearTimeout(this.timer);
    if (wait > 0) this.timer = setTimeout(() => this.renewAfterPause(reason), wait);
    else this.renewUnlessPaused(reason);
  }

  /**
   * cancel ends the timer and the waits of a join that is over.
   * @returns {void}
   */
  cancel() {
    clearTimeout(this.timer);
    for (const end of this.pushes.values()) end(true); // the next join has the new token
  }

  /**
   * renewNow gets a new token regardless of the pace, and pushes it.
   * @type {(reason: unknown) => Promise<void>}
   */
  async renewNow(reason) {
    const { tokens } = this;
    if (!tokens || this.waiting) return;

    this.waiting = true;
    const obtained = await tokens.obtain(reason === tokenExpired).finally(() => (this.waiting = false));
    if (obtained) await this.push();
  }

  /**
   * useNewToken passes on a token that the socket has got at the application's request. A channel that waits for its
   * next join begins it now, and a joined one pushes the token. The result is that of push.
   * @returns {Promise<boolean>}
   */
  async useNewToken() {
    if (this.tokens) this.owner.joinNow();
    return this.push();
  }

  /**
   * push sends the latest token to the edge. It waits for the reply, the time limit, or the end of the join. The
   * result is false if the channel may still be joined with its old token.
   * @returns {Promise<boolean>}
   */
  async push() {
    const { owner, pushes } = this;
    const { wire } = owner.connection;
    const token = this.tokens?.currentToken;
    if (!token || !owner.isJoined) return true;

    const ref = wire.makeRef();
    const isReplaced = await new Promise((resolve) => {
      const timer = setTimeout(resolve, wire.timing.timeout, false);
      pushes.set(ref, (result) => {
        clearTimeout(timer);
        resolve(result);
      });
      owner.write("skein:token", { token }, ref);
    });
    pushes.delete(ref);
    return isReplaced;
  }
}
