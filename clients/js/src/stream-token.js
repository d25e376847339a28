import { Token, requestToken } from "./token.js";

const tokenTimeout = 10_000;

/** StreamToken decides when a stream needs a new token. */
export class StreamToken {
  /**
   * @param {(() => string | Promise<string>) | null | undefined} getToken
   * @param {(error: unknown) => void} onError
   */
  constructor(getToken, onError) {
    this.needed = Boolean(getToken);
    this.token = new Token(async () => {
      try {
        return getToken ? await requestToken("follow", getToken, tokenTimeout) : "";
      } catch (error) {
        onError(error);
        return "";
      }
    });
    this.doubted = false; // the rights of the user may have changed
    this.proven = false; // a stream has opened since the latest request, so a new token may differ
    this.tries = 0; // requests that rejected topics have caused
    this.notBefore = 0;
  }

  /** @returns {Promise<boolean>} whether a request may begin; without a token, the edge could admit it without a user */
  async prepare() {
    if (!this.needed || (!this.doubted && !this.token.expired)) return true;
    return (await this.renew()) || !this.token.expired;
  }

  /** @returns {Promise<boolean>} whether getToken has succeeded */
  async renew() {
    this.proven = false;
    const renewed = await this.token.renew();
    this.doubted &&= !renewed;
    return renewed;
  }

  /** @returns {void} */
  accepted() {
    this.proven = this.needed;
  }

  /** @type {(reason: unknown) => void} asks for a new token before the next request */
  doubt(reason) {
    this.doubted = true;
    if (reason === "token expired") this.token.expire();
  }

  /** @returns {void} is doubt for a topic that keeps being rejected, which waits 2 to 30 s between requests */
  doubtIfDue() {
    const now = Date.now();
    if (now < this.notBefore) return;
    this.tries = now - this.notBefore > 60_000 ? 1 : this.tries + 1;
    this.notBefore = now + Math.min(1000 * 2 ** this.tries, 30_000);
    this.doubted = true;
  }
}
