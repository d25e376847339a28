import { jsonIn, requestFresh, urlIn } from "../base/request.js";
import { TimeLimit, longestRequest } from "../base/time-limit.js";

/**
 * @typedef {object} SourceOptions
 * @property {string} caller The name of the public function, with which the texts of errors begin.
 * @property {() => number} usual It returns the time limit of a first request, in milliseconds.
 * @property {(error: unknown) => void} report
 * @property {(status: number) => void} onLoggedOut It is called instead of report if the URL responds with 401 or 403.
 * @property {() => void} [onRequest] It is called before each request.
 * @property {"include" | "omit" | "same-origin"} [credentials] The option of that name for fetch.
 */

/**
 * TokenSource gets tokens from the application's option getToken, which is a function or a URL. It keeps no token and
 * repeats no request. Only a request for a URL can be aborted, and only its status can reveal a logout.
 */
export class TokenSource {
  /**
   * @param {import("../../index.js").GetToken} getToken
   * @param {SourceOptions} options
   */
  constructor(getToken, options) {
    /** The URL of the tokens, or null if getToken is a function. */
    this.url = typeof getToken === "function" ? null : urlIn(getToken);
    // The slash guards against a token that was passed in place of the URL. Requesting it would reveal the token in the
    // logs of the backend, and in the text of an error.
    if (typeof getToken !== "function" && !this.url?.includes("/")) {
      throw new TypeError(`${options.caller}: getToken must be a function, or a URL with a slash such as "/token"`);
    }

    this.getToken = getToken;
    this.options = options;
    this.timeLimit = new TimeLimit(longestRequest);
    /**
     * This controller aborts the latest request for the URL.
     * @type {AbortController | null}
     */
    this.controller = null;
  }

  /**
   * request returns a new token. After an error, which it reports, it returns an empty string.
   * @returns {Promise<string>}
   */
  async request() {
    const { caller, onLoggedOut, onRequest, report, usual } = this.options;
    const controller = this.url ? new AbortController() : null;
    this.controller = controller;
    onRequest?.();

    try {
      const text = await this.timeLimit.within(usual(), `${caller}: getToken`, this.ask(controller?.signal));
      const token = typeof text === "string" ? text.trim() : ""; // the body of a response often ends in a line break
      if (token === "") throw new TypeError(`${caller}: getToken must return the token as a string`);
      return token;
    } catch (error) {
      // An aborted request may have been that of an earlier login, so its error means nothing.
      if (controller?.signal.aborted) return "";
      controller?.abort(); // after a timeout, the request is still running

      const { status } = Object(error);
      if (this.url && (status === 401 || status === 403)) onLoggedOut(status);
      else report(error);
      return "";
    }
  }

  /**
   * ask calls the function or requests the URL. A function gets no signal, because a login library would take it for
   * options.
   * @type {(signal?: AbortSignal) => string | Promise<string>}
   */
  ask(signal) {
    const { getToken, options: { credentials } } = this;
    if (typeof getToken === "function") return getToken();
    return requestFresh(String(this.url), { signal, credentials }, '{"token": "..."} or a token', tokenIn);
  }

  /** @returns {void} */
  abort() {
    this.controller?.abort();
  }
}

/**
 * tokenIn finds the token in a response, which may be plain text, a JSON string, or an object with the field token.
 * @type {(body: string) => string | undefined}
 */
function tokenIn(body) {
  const value = jsonIn(body);
  let token = body;
  if (value !== undefined) token = typeof value === "string" ? value : Object(value).token;

  // A token is one word without markup. That keeps a login page or an error text from being taken for one.
  return typeof token === "string" && /^\s*[^\s<>{}"]+\s*$/.test(token) ? token : undefined;
}
