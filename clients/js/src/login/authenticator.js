import { backoff } from "../base/backoff.js";
import { guarded } from "../base/callback.js";
import { now } from "../base/clock.js";
import { TokenSource } from "./token-source.js";
import { Token } from "./token.js";

const sharedFor = 1000; // milliseconds in which further channels take a new token instead of requesting another

/** Authenticator requests the tokens of a socket, and gives them to its connections. */
export class Authenticator {
  /**
   * @param {import("../connection/connection.js").Connection} owner
   * @param {import("../../index.js").GetToken} getToken
   * @param {{ caller: string, param?: string, report: (error: unknown) => void }} options
   */
  constructor(owner, getToken, { caller, param, report }) {
    this.owner = owner;
    const onLoggedOut = () => {
      this.forget();
      owner.admission.loginEnded(report);
    };
    this.source = new TokenSource(getToken, { caller, report, onLoggedOut, usual: () => owner.wire.timing.timeout });
    this.token = new Token(this.source, (text) => guarded(report, () => this.renewed(text)));
    this.unconfirmed = false; // the login may have ended since the latest token
    this.inherited = ""; // the token of the connection, which a join without a token uses
    this.validAtDial = false; // if the clock of the device is far ahead, even a new token seems expired
    this.obtained = -Infinity; // when a channel last caused a new token
    this.obtaining = /** @type {Promise<boolean> | null} */ (null);
    this.wake = () => {}; // ends the pause between two requests
    owner.wire.useToken(() => this.token.text, param);
  }

  /** @returns {void} */
  forget() {
    this.token.forget();
    this.wake();
  }

  /** @type {(text: string) => void} */
  renewed(text) {
    const { owner, unconfirmed } = this;
    this.unconfirmed = false;
    owner.admission.obtained(text);
    if (unconfirmed && owner.isOpen) owner.admission.doubtToken(); // another login may have replaced that of the connection
  }

  /** @returns {void} A client without a connection misses the disconnect of a logout. Only a URL can tell it later. */
  doubtLogin() {
    if (!this.source.url) return;
    this.unconfirmed = true;
    this.token.doubt();
  }

  /** @returns {void} asks the URL until it responds, while the connection continues */
  confirmLogin() {
    if (this.source.url) void this.obtain(false);
  }

  /** @returns {void} */
  opened() {
    this.token.trust();
    if (this.unconfirmed) this.confirmLogin();
  }

  /** @returns {void} */
  dialed() {
    const { token } = this;
    [this.inherited, this.validAtDial] = [token.text, !token.expired];
    this.owner.admission.credentials = token.text;
    token.doubt(); // until the socket opens, because browsers do not reveal why a handshake has failed
  }

  /** @returns {boolean} whether the token has expired since the dial, so that the edge may have admitted the socket without a user */
  expiredInHandshake() {
    return this.validAtDial && this.token.expired;
  }

  /**
   * joinToken returns the token for a join, or an empty string if that of the connection will do. An
   * edge can ignore an expired token of a connection, but it refuses that of a join.
   * @returns {string}
   */
  joinToken() {
    const { text } = this.token;
    return text === this.inherited && this.validAtDial ? "" : text;
  }

  /** @type {(expired: boolean) => Promise<boolean>} gets a new token for a channel, and gives up only with the connection */
  async obtain(expired) {
    const { token } = this;
    if (now() - this.obtained < sharedFor && !token.renewal && !token.expired) return true;
    if (expired) token.expire();
    this.obtaining ??= this.persevere().finally(() => (this.obtaining = null));
    return this.obtaining;
  }

  /** @returns {Promise<boolean>} */
  async persevere() {
    const { token, owner } = this;
    const old = token.text;
    for (let tries = 1; owner.isOpen; tries++) {
      if ((token.text !== old && !token.expired) || (await token.renew())) {
        this.obtained = now();
        return true;
      }
      if (owner.isOpen) await this.pause(backoff.rejoinAfterMs(tries));
    }
    return false;
  }

  /** @type {(milliseconds: number) => Promise<void>} */
  pause(milliseconds) {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, milliseconds);
      this.wake = () => resolve(clearTimeout(timer));
    });
  }

  /** @returns {Promise<boolean>} */
  async refresh() {
    const { logins } = this.owner;
    const wasActive = logins.active;
    await this.token.renewal; // it may have begun before the change that the caller knows of
    if (wasActive && !logins.active) return false;
    if (!(await this.token.renew())) return false;
    await Promise.all(Array.from(this.owner.channels, ({ renewal }) => renewal.refresh()));
    return true;
  }
}
