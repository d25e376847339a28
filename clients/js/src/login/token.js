import { fromBase64 } from "../base/base64.js";
import { within } from "../base/callback.js";
import { now } from "../base/clock.js";
import { textOf } from "../base/utf8.js";

/**
 * claimsOf returns the claims of a JWT without verifying them, and null for any other token.
 * @type {(token: string) => Record<string, unknown> | null}
 */
export function claimsOf(token) {
  try {
    const claims = JSON.parse(textOf(fromBase64(token.split(".")[1])));
    return typeof claims === "object" ? claims : null;
  } catch {
    return null;
  }
}

/**
 * Token is the latest token of a socket or a stream. It decides whether the next connection needs a new one:
 *
 *   valid     The connection uses the token.
 *   due       The token has not expired, but may have caused a failure. The connection asks for a new one first, and
 *             uses the old one only if that request fails or is slow.
 *   expired   There is no token, or it has expired. No connection begins without a new one.
 *
 * A token stays valid after a logout. The backend therefore disconnects the user, but a client without a connection
 * misses that. So after a lost connection, loginNeedsCheck stays set until the backend has given another token. After a
 * move, in which an edge sends the client to another edge, the next edge reports whether that check is needed.
 *
 * At most one request counts at a time: the one in renewal. The result of any other request is dropped.
 */
export class Token {
  /**
   * @param {import("./token-source.js").TokenSource} source
   * @param {(text: string, mayBeOther: boolean) => void} [onNew] It gets each new token, and may call forget.
   *   mayBeOther is true if another user may have logged in since the previous token.
   */
  constructor(source, onNew) {
    this.source = source;
    this.onNew = onNew;

    /** The token itself, or an empty string. */
    this.text = "";
    /** When the token expires, as a value of the function now. */
    this.expires = 0;
    /** Whether the next connection asks for a new token, and uses this one only if that fails. */
    this.isRenewalDue = false;
    /**
     * The result of the running request, or null.
     * @type {Promise<boolean> | null}
     */
    this.renewal = null;

    /** Whether the login may have ended since the latest token arrived. */
    this.loginNeedsCheck = false;
    /**
     * Whether the backend may have answered the running request before a disconnect of the user.
     * @private
     */
    this.isRequestOutdated = false;
    /**
     * Since when a moved client may have missed a disconnect. It is null once the next edge has admitted the client.
     * @private
     * @type {number | null}
     */
    this.movedAt = null;
  }

  /**
   * Whether there is no token, or one that has expired.
   * @returns {boolean}
   */
  get expired() {
    return this.expires <= now();
  }

  /**
   * Whether the token has not expired, and nothing suggests that its login has ended.
   * @returns {boolean}
   */
  get isUsable() {
    return !this.expired && !this.loginNeedsCheck;
  }

  /**
   * expire notes that the edge has called the token expired, which overrules the clock of the device.
   * @returns {void}
   */
  expire() {
    this.expires = 0;
  }

  /** @returns {void} */
  renewBeforeNextUse() {
    this.isRenewalDue = true;
  }

  /** @returns {void} */
  keepForNextUse() {
    this.isRenewalDue = false;
  }

  /**
   * recheckLoginLater lets the next connection ask for a token, to find out whether the user is still logged in. It
   * does nothing if getToken is a function, because only the HTTP status of a URL can report a logout.
   * @returns {void}
   */
  recheckLoginLater() {
    if (!this.source.url) return;

    this.loginNeedsCheck = true;
    this.isRenewalDue = true;
  }

  /**
   * moved notes a planned move, during which the client would miss the disconnect of a logout.
   * @returns {void}
   */
  moved() {
    if (this.source.url) this.movedAt ??= now();
  }

  /**
   * moveParams returns the parameter that asks the next edge whether the user was disconnected during the move.
   * @returns {Record<string, string>}
   */
  moveParams() {
    return this.movedAt === null ? {} : { _skein_away: String(now() - this.movedAt) };
  }

  /**
   * arrived ends a move, and takes the advice in the edge's first frame. checkLogin means that the client may have
   * missed a disconnect.
   * @type {(advice: { checkLogin: boolean }) => void}
   */
  arrived({ checkLogin }) {
    this.movedAt = null;
    if (!checkLogin) return;

    this.isRequestOutdated = true;
    this.recheckLoginLater();
  }

  /**
   * prepare renews the token if needed, and reports whether a connection may begin. Without a valid token, the edge
   * could admit it without a user.
   * @returns {Promise<boolean>}
   */
  async prepare() {
    if (!this.isRenewalDue && !this.expired) return true;

    // With a valid token, the connection waits only for the usual time, unless the token expires meanwhile. The
    // request itself continues, because its time limit can be longer.
    const renewal = this.renew();
    const waitBriefly = () => within(this.source.options.usual(), "", renewal).catch(() => this.expired && renewal);
    const renewed = this.expired ? renewal : waitBriefly();
    return (await renewed) || !this.expired;
  }

  /**
   * forget drops the token, and the result of a request that is under way.
   * @returns {void}
   */
  forget() {
    this.text = "";
    this.expires = 0;
    this.renewal = null;
    this.movedAt = null;
    this.source.abort();
  }

  /**
   * renew requests a token, and reports whether it has got one. Concurrent calls share one request.
   * @returns {Promise<boolean>}
   */
  renew() {
    if (this.renewal) return this.renewal;

    const began = now();
    this.isRequestOutdated = false;
    /** @type {Promise<boolean>} */
    const renewal = this.source.request().then((text) => {
      if (this.renewal !== renewal) return false; // forget has dropped this request
      this.renewal = null;
      if (text === "") return false;
      if (this.isRequestOutdated) return this.renew();

      this.text = text;
      this.expires = expiryOf(text);
      this.isRenewalDue = false;

      // The token proves that a login was valid when the request began, though perhaps that of another user.
      if (this.movedAt !== null) this.movedAt = Math.max(this.movedAt, began);
      const mayBeOther = this.loginNeedsCheck;
      this.loginNeedsCheck = false;

      this.onNew?.(text, mayBeOther);
      return this.text === text; // onNew may have called forget
    });
    this.renewal = renewal;
    return renewal;
  }
}

/**
 * expiryOf returns when a new token expires. The clock of the device may be behind, so the token also expires when its
 * lifetime, from iat to exp, has passed. A token that is not a JWT never expires here, because only the server can
 * judge it.
 * @type {(token: string) => number}
 */
function expiryOf(token) {
  const { exp = Infinity, iat = -Infinity } = claimsOf(token) ?? {};
  return now() + Math.min(1000 * Number(exp) - Date.now(), 1000 * (Number(exp) - Number(iat)));
}
