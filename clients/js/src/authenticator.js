import { backoff } from "./backoff.js";
import { reporter } from "./callback.js";
import { Token, requestToken } from "./token.js";

const sharedFor = 1000; // milliseconds in which further channels take a new token instead of requesting another

/** Authenticator requests the tokens of a socket, and gives them to its connections. */
export class Authenticator {
  /**
   * @param {import("./socket.js").SocketState} owner
   * @param {() => string | Promise<string>} getToken
   * @param {import("../index.js").AuthenticateOptions} options
   */
  constructor(owner, getToken, { param, onError }) {
    this.owner = owner;
    this.token = new Token(() => this.request(getToken, reporter(onError)));
    this.inherited = ""; // the token of the connection, which a join without a token uses
    this.accepted = false; // the latest attempt opened the socket; browsers do not reveal why one failed
    this.validAtDial = false; // if the clock of the device is far ahead, even a new token seems expired
    this.obtained = -Infinity; // when a channel last caused a new token
    this.obtaining = /** @type {Promise<boolean> | null} */ (null);
    this.wake = () => {}; // ends the pause between two requests

    const { socket } = owner;
    const { params } = socket;
    const current = () => (this.inherited = this.token.text);
    if (!param && "authToken" in socket) {
      // The first versions of 1.8 expect a string, later ones a function.
      socket.authToken = Object.assign(() => current(), { toString: current });
    } else {
      socket.params = () => ({ ...params(), [param ?? "token"]: current() });
    }
  }

  /** @type {(accepted: boolean) => void} notes whether the next connection can use the same token */
  judged(accepted) {
    this.accepted = accepted;
  }

  /** @returns {void} */
  forget() {
    this.accepted = false;
    this.token.forget();
    this.wake();
  }

  /** @returns {Promise<boolean>} whether there is a token for a new connection */
  async prepare() {
    const { token, accepted } = this;
    this.accepted = false;
    const ready = (accepted && !token.expired) || (await token.renew()) || !token.expired;
    this.validAtDial = !token.expired;
    return ready;
  }

  /** @returns {boolean} whether the token has expired since prepare, so that the edge may have admitted the socket without a user */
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
    if (Date.now() - this.obtained < sharedFor && !token.renewal && !token.expired) return true;
    if (expired) token.expire();
    this.obtaining ??= this.persevere().finally(() => (this.obtaining = null));
    return this.obtaining;
  }

  /** @returns {Promise<boolean>} */
  async persevere() {
    const { token } = this;
    const { socket, logins } = this.owner;
    const old = token.text;
    for (let tries = 1; logins.active && socket.isConnected(); tries++) {
      if ((token.text !== old && !token.expired) || (await token.renew())) {
        this.obtained = Date.now();
        return true;
      }
      if (logins.active) await this.pause(backoff.rejoinAfterMs(tries));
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
    await this.token.renewal; // it may have begun before the change that the caller knows of
    if (!(await this.token.renew())) return false;
    await Promise.all(Array.from(this.owner.channels, ({ renewal }) => renewal.refresh()));
    return true;
  }

  /**
   * @param {() => string | Promise<string>} getToken
   * @param {(error: unknown) => void} onError
   * @returns {Promise<string>} a new token, or an empty string after an error
   */
  async request(getToken, onError) {
    const { owner } = this;
    const login = owner.logins.current;
    login.asking = true;
    try {
      const text = await requestToken("authenticate", getToken, owner.socket.timeout);
      owner.learn(login, text);
      return text;
    } catch (error) {
      onError(error);
      return "";
    } finally {
      login.asking = false;
      owner.identified();
    }
  }
}
