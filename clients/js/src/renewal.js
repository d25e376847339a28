import { isTemporary } from "./outbox.js";

/** @import { Authenticator } from "./authenticator.js" */

const tokenExpired = "token expired";
const unauthorized = "unauthorized"; // the default reason of handlers
// Another token can help after these errors of a join.
const tokenReasons = [tokenExpired, "token invalid", "token required", "not allowed by token", "not allowed for this user", unauthorized];

/** Renewal gives the latest token of a socket to one channel, and asks for a new one when the channel needs it. */
export class Renewal {
  /** @param {import("./channel.js").ChannelState} owner */
  constructor(owner) {
    this.owner = owner;
    this.inherits = false; // joins carry no token, because perhaps only the connect handler can verify it
    this.tries = 0; // requests that errors of this channel have caused
    this.notBefore = 0;
    this.waiting = false; // for the authenticator
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined);
  }

  /** @returns {Authenticator | null} null if the application renews the token of this channel itself */
  get authenticator() {
    const { socket, channel } = this.owner;
    const params = socket.authenticator && channel.params();
    return params?.token || params?.access_token ? null : socket.authenticator;
  }

  /** @returns {object} */
  params() {
    const { authenticator } = this;
    // A join that waits in a buffer of phoenix.js could reach the connection of another user.
    if (!authenticator || this.inherits || !this.owner.channel.socket.isConnected()) return {};
    const text = authenticator.joinToken();
    return text === "" ? {} : { token: text };
  }

  /** @returns {void} */
  joined() {
    if (!this.inherits) [this.tries, this.notBefore] = [0, 0];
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

  /** @type {(reason: unknown) => void} */
  pushRejected(reason) {
    if (reason === tokenExpired || reason === unauthorized) this.renewWhenDue(reason);
  }

  /** @type {(reason: unknown) => void} A channel that keeps failing waits 2 to 30 s between requests. */
  renewIfDue(reason) {
    const now = Date.now();
    if (now < this.notBefore || this.waiting) return;
    this.tries = now - this.notBefore > 60_000 ? 1 : this.tries + 1;
    this.notBefore = now + Math.min(1000 * 2 ** this.tries, 30_000);
    void this.renew(reason === tokenExpired);
  }

  /** @type {(reason: unknown) => void} is for a joined channel, whose need the edge may not report again */
  renewWhenDue(reason) {
    if (!this.authenticator || this.waiting || !this.owner.channel.isJoined()) return;
    const wait = this.notBefore - Date.now();
    this.cancel();
    if (wait > 0) this.timer = setTimeout(() => this.renewWhenDue(reason), wait);
    else this.renewIfDue(reason);
  }

  /** @returns {void} */
  cancel() {
    clearTimeout(this.timer);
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
    const { channel } = this.owner;
    const token = this.authenticator?.token.text;
    if (!token || !channel.canPush()) return;
    const push = channel.push("skein:token", { token })
      .receive("ok", () => this.cancel())
      .receive("error", (response) => isTemporary(response?.reason) && this.renewWhenDue(response?.reason));
    let binding = 0;
    await new Promise((resolve) => {
      binding = channel.onError(resolve);
      for (const status of ["ok", "error", "timeout"]) push.receive(status, resolve);
    });
    channel.off("phx_error", binding);
  }
}
