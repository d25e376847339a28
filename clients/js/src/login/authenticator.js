import { backoff } from "../base/backoff.js";
import { guarded } from "../base/callback.js";
import { now } from "../base/clock.js";
import { TokenSource } from "./token-source.js";
import { Token } from "./token.js";

/**
 * Tokens is the part of an Authenticator that other folders may use.
 * @typedef {Pick<Authenticator, "currentToken" | "joinToken" | "obtain" | "renew" | "refresh" | "confirmLogin">} Tokens
 */

/**
 * LoginLink is what an Authenticator needs of its Identity.
 * @typedef {object} LoginLink
 * @property {() => boolean} isLoggedIn It reports whether the application has connected, and not disconnected since.
 * @property {(token: string, mayBeOther: boolean) => void} onToken It gets each new token. mayBeOther is true if
 *   another user may have logged in since the previous one.
 * @property {() => void} onLoggedOut It is called if the URL of the tokens responds with 401 or 403.
 */

const sharedFor = 1000; // milliseconds in which further channels take a new token instead of requesting another

/**
 * Authenticator gives the latest token of a socket to its connections and joins. Token keeps that token and makes
 * each single request. Authenticator remembers with which token the connection began, and serves four callers:
 *
 *   obtain         A channel's token has failed. Requests are repeated for as long as the connection is open.
 *   confirmLogin   The user may have logged out. It is like obtain, but does nothing unless getToken is a URL.
 *   renew          The user's rights may have changed. One request is made, which begins after the call.
 *   refresh        The application asks for a new token. It is like renew, and all channels then get the token.
 *
 * At most one series of repeated requests runs at a time, and all channels share it.
 */
export class Authenticator {
  /**
   * @param {import("./owner.js").Owner} owner
   * @param {import("../../index.js").GetToken} getToken
   * @param {{ caller: string, param?: string, report: (error: unknown) => void }} options
   * @param {LoginLink} login
   */
  constructor(owner, getToken, { caller, param, report }, login) {
    /** @private */
    this.owner = owner;
    /** @private */
    this.login = login;

    const onLoggedOut = () => {
      this.forget();
      login.onLoggedOut();
    };
    const source = new TokenSource(getToken, { caller, report, onLoggedOut, usual: () => owner.wire.timing.timeout });
    /** @readonly */
    this.token = new Token(source, (...news) => guarded(report, () => login.onToken(...news)));

    /**
     * The token with which the connection began. A join without a token inherits it.
     * @private
     */
    this.inherited = "";
    /**
     * Whether that token seemed valid then. If the clock of the device is far ahead, even a new token seems expired.
     * @private
     */
    this.validAtDial = false;

    /**
     * When obtain last got a new token.
     * @private
     */
    this.obtainedAt = -Infinity;
    /**
     * The result of the running series of requests, or null.
     * @private
     * @type {Promise<boolean> | null}
     */
    this.obtaining = null;
    /**
     * This function ends the pause between two requests of that series.
     * @private
     */
    this.endPause = () => {};

    owner.wire.useToken(() => this.token.text, param);
  }

  /**
   * The latest token, or an empty string.
   * @returns {string}
   */
  get currentToken() {
    return this.token.text;
  }

  /**
   * forget drops the token, and the result of a request that is under way.
   * @returns {void}
   */
  forget() {
    this.token.forget();
    this.endPause();
  }

  /**
   * hurry ends the pause between two requests, and shortens the time limit of a running one.
   * @returns {void}
   */
  hurry() {
    this.endPause();
    this.token.source.timeLimit.shorten();
  }

  /**
   * confirmLogin finds out whether the user is still logged in. It requests the URL of the tokens until that responds,
   * and the connection continues meanwhile.
   * @returns {void}
   */
  confirmLogin() {
    if (this.token.source.url) void this.obtain(false);
  }

  /**
   * dialed notes and returns the token with which a connection begins.
   * @returns {string}
   */
  dialed() {
    const { token } = this;
    this.inherited = token.text;
    this.validAtDial = !token.expired;

    // Browsers do not reveal why a handshake has failed, so any failure could be the token's.
    token.renewBeforeNextUse();
    return token.text;
  }

  /**
   * opened keeps the token, which has passed the handshake, and begins any check of the login that is still due.
   * @returns {void}
   */
  opened() {
    this.token.keepForNextUse();
    if (this.token.loginNeedsCheck) this.confirmLogin();
  }

  /**
   * admitted follows the first frame of a connection. It ends any move between edges, and checks the login if that
   * frame advises it.
   * @type {(advice: { checkLogin: boolean }) => void}
   */
  admitted(advice) {
    this.token.arrived(advice);
    if (advice.checkLogin) this.confirmLogin();
  }

  /**
   * expiredInHandshake reports whether the token has expired since the connection was dialed.
   * @returns {boolean}
   */
  expiredInHandshake() {
    return this.validAtDial && this.token.expired;
  }

  /**
   * joinToken returns the token for a join, or an empty string if that of the connection will do. A token that was
   * expired at the handshake is sent again, because an edge can ignore it there, but refuses it in a join.
   * @returns {string}
   */
  joinToken() {
    const { text } = this.token;
    return text === this.inherited && this.validAtDial ? "" : text;
  }

  /**
   * obtain gets a new token for a channel, and gives up only when the connection ends. expired is true if the
   * edge has called the token expired.
   * @type {(expired: boolean) => Promise<boolean>}
   */
  async obtain(expired) {
    const { token } = this;

    // The channels of a socket often need a token at the same moment, and one request serves them all.
    const isRecent = now() - this.obtainedAt < sharedFor;
    if (isRecent && !token.renewal && token.isUsable) return true;

    if (expired) token.expire();
    this.obtaining ??= this.retryUntilRenewed().finally(() => (this.obtaining = null));
    return this.obtaining;
  }

  /**
   * refresh gets a new token and gives it to all channels, because the application asks for that.
   * @returns {Promise<boolean>}
   */
  async refresh() {
    const isRenewed = await this.renew();
    if (!isRenewed) return false;

    return this.owner.pushToken();
  }

  /**
   * renew makes one request that begins later than now, and reports whether it has brought a token.
   * @returns {Promise<boolean>}
   */
  async renew() {
    const wasLoggedIn = this.login.isLoggedIn();

    // A running request may have begun before the change that the caller knows of, so its token will not do.
    await this.token.renewal;

    // If the application has disconnected meanwhile, a new token could be the next user's.
    if (wasLoggedIn && !this.login.isLoggedIn()) return false;

    return this.token.renew();
  }

  /**
   * retryUntilRenewed requests tokens, with growing pauses, until it has a new one or the connection ends.
   * @private
   * @returns {Promise<boolean>}
   */
  async retryUntilRenewed() {
    const { token, owner } = this;
    const old = token.text;
    for (let tries = 1; owner.isOpen; tries++) {
      // Another caller may have got a token during the pause.
      const hasNewToken = token.text !== old && token.isUsable;
      if (hasNewToken || (await token.renew())) {
        this.obtainedAt = now();
        return true;
      }
      if (owner.isOpen) await this.pause(backoff.rejoinAfterMs(tries));
    }
    return false;
  }

  /**
   * pause waits for a time, or until endPause is called.
   * @private
   * @type {(milliseconds: number) => Promise<void>}
   */
  pause(milliseconds) {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, milliseconds);
      this.endPause = () => resolve(clearTimeout(timer));
    });
  }
}
