import { fromBase64 } from "../base/base64.js";
import { within } from "../base/callback.js";
import { now } from "../base/clock.js";
import { textOf } from "../base/utf8.js";

/**
 * claimsOf returns null for a token that is not a JWT.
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

/** Token is the latest token of a socket or a stream. */
export class Token {
  /**
   * @param {import("./token-source.js").TokenSource} source
   * @param {(text: string, mayBeOfAnotherLogin: boolean) => void} [onNew] gets each new token, and may call forget
   */
  constructor(source, onNew) {
    this.source = source;
    this.onNew = onNew;
    this.text = "";
    /** When the token expires, on the clock of now. */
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
   * expire notes that the edge, whose clock counts, has called the token expired.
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
   * recheckLoginLater lets the next connection ask for a token. Only a URL can report a logout, by its status.
   * @returns {void}
   */
  recheckLoginLater() {
    if (!this.source.url) return;
    this.loginNeedsCheck = true;
    this.renewBeforeNextUse();
  }

  /**
   * moved notes a planned move, during which the client would miss the disconnect of a logout.
   * @returns {void}
   */
  moved() {
    if (this.source.url) this.movedAt ??= now();
  }

  /**
   * moveParams asks the next edge whether the user has been disconnected since the move.
   * @returns {Record<string, string>}
   */
  moveParams() {
    return this.movedAt === null ? {} : { _skein_away: String(now() - this.movedAt) };
  }

  /**
   * arrived ends a move, and takes the advice in the edge's first frame.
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
    const renewal = this.renew();
    // A valid token waits only for the usual time. The request continues, because it may have more.
    const waitBriefly = () => within(this.source.usual(), "", renewal).catch(() => this.expired && renewal);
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
   * renew reports whether it has got a new token. Concurrent calls share one request.
   * @returns {Promise<boolean>}
   */
  renew() {
    if (this.renewal) return this.renewal;
    const began = now();
    this.isRequestOutdated = false;
    /** @type {Promise<boolean>} */
    const renewal = this.source.request().then((text) => {
      if (this.renewal !== renewal) return false;
      this.renewal = null;
      if (text === "") return false;
      if (this.isRequestOutdated) return this.renew();

      this.text = text;
      this.expires = expiryOf(text);
      this.isRenewalDue = false;
      if (this.movedAt !== null) this.movedAt = Math.max(this.movedAt, began); // the login was still valid then
      const mayBeOfAnotherLogin = this.loginNeedsCheck;
      this.loginNeedsCheck = false;

      this.onNew?.(text, mayBeOfAnotherLogin);
      return this.text === text;
    });
    this.renewal = renewal;
    return renewal;
  }
}

/**
 * expiryOf returns when a new token expires. The clock of the device may be behind, so its lifetime
 * counts too. Only the server can judge a token that is not a JWT.
 * @type {(token: string) => number}
 */
function expiryOf(token) {
  const { exp = Infinity, iat = -Infinity } = claimsOf(token) ?? {};
  return now() + Math.min(1000 * Number(exp) - Date.now(), 1000 * (Number(exp) - Number(iat)));
}
