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
   * @param {(text: string) => void} [onNew] can forget the token again
   */
  constructor(source, onNew) {
    this.source = source;
    this.onNew = onNew;
    this.text = "";
    /** When the token expires, on the clock of now. */
    this.expires = 0;
    /** Whether the next connection asks for a new token, and uses this one only if that fails. */
    this.isRenewalDue = false;
    this.renewal = /** @type {Promise<boolean> | null} */ (null);
    /**
     * When an edge moved the connection of this token. It is null once the next edge has admitted the client.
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
   * moved notes a planned move, during which the client would miss the disconnect of a logout. Only a URL can report
   * a logout.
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

  /** @returns {void} */
  arrived() {
    this.movedAt = null;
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
    [this.text, this.expires, this.renewal] = ["", 0, null];
    this.source.abort();
  }

  /**
   * renew reports whether it has got a new token. Concurrent calls share one request.
   * @returns {Promise<boolean>}
   */
  renew() {
    /** @type {Promise<boolean>} */
    const renewal = (this.renewal ??= this.source.request().then((text) => {
      if (this.renewal !== renewal) return false;
      this.renewal = null;
      if (text === "") return false;
      [this.text, this.expires, this.isRenewalDue] = [text, expiryOf(text), false];
      this.movedAt = null; // the backend has just confirmed the login
      this.onNew?.(text);
      return this.text === text;
    }));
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
