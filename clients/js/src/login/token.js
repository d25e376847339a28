import { fromBase64 } from "../base/base64.js";
import { within } from "../base/callback.js";
import { now } from "../base/clock.js";
import { textOf } from "../transport/frame.js";

/** @type {(token: string) => Record<string, unknown> | null} returns null for a token that is not a JWT */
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
    this.expires = 0; // a time of now
    this.doubted = false; // the next connection asks for a new token, and uses this one only if that fails
    this.renewal = /** @type {Promise<boolean> | null} */ (null);
  }

  /** @returns {boolean} whether there is no token, or one that has expired */
  get expired() {
    return this.expires <= now();
  }

  /** @returns {void} notes that the edge, whose clock counts, has called the token expired */
  expire() {
    this.expires = 0;
  }

  /** @returns {void} */
  doubt() {
    this.doubted = true;
  }

  /** @returns {void} */
  trust() {
    this.doubted = false;
  }

  /** @returns {Promise<boolean>} whether a connection may begin; without a valid token, the edge could admit it without a user */
  async prepare() {
    if (!this.doubted && !this.expired) return true;
    const renewal = this.renew();
    // A valid token waits only for the usual time. The request continues, because it may have more.
    const renewed = this.expired ? renewal : within(this.source.usual(), "", renewal).catch(() => this.expired && renewal);
    return (await renewed) || !this.expired;
  }

  /** @returns {void} also drops the result of a request that is under way */
  forget() {
    [this.text, this.expires, this.renewal] = ["", 0, null];
    this.source.abort();
  }

  /** @returns {Promise<boolean>} whether there is a new token; concurrent calls share one request */
  renew() {
    /** @type {Promise<boolean>} */
    const renewal = (this.renewal ??= this.source.request().then((text) => {
      if (this.renewal !== renewal) return false;
      this.renewal = null;
      if (text === "") return false;
      [this.text, this.expires, this.doubted] = [text, expiryOf(text), false];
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
