import { jsonIn, requestFresh, urlIn } from "../base/request.js";
import { TimeLimit, longestRequest } from "../base/time-limit.js";

/**
 * @typedef {object} SourceOptions
 * @property {string} caller names the function of the package in errors
 * @property {() => number} usual the time limit of a first request
 * @property {(error: unknown) => void} report
 * @property {(status: number) => void} onLoggedOut
 * @property {() => void} [onRequest]
 * @property {"include" | "omit" | "same-origin"} [credentials]
 */

/** TokenSource gets tokens from the application: it calls a function, or requests a URL. */
export class TokenSource {
  /**
   * @param {import("../../index.js").GetToken} getToken
   * @param {SourceOptions} options
   */
  constructor(getToken, options) {
    this.url = typeof getToken === "function" ? null : urlIn(getToken);
    // A token in place of the URL would reach the logs of the backend, and the text of an error.
    if (typeof getToken !== "function" && !this.url?.includes("/")) {
      throw new TypeError(`${options.caller}: getToken must be a function, or a URL with a slash such as "/token"`);
    }
    this.getToken = getToken;
    this.options = options;
    this.usual = options.usual;
    this.timeLimit = new TimeLimit(longestRequest);
    /**
     * It aborts the latest request for the URL.
     * @type {AbortController | null}
     */
    this.controller = null;
  }

  /**
   * request returns an empty string after an error.
   * @returns {Promise<string>}
   */
  async request() {
    const { caller, onLoggedOut, onRequest, report } = this.options;
    const controller = this.url ? new AbortController() : null;
    this.controller = controller;
    onRequest?.();
    try {
      const text = await this.timeLimit.within(this.usual(), `${caller}: getToken`, this.ask(controller?.signal));
      const token = typeof text === "string" ? text.trim() : ""; // the body of a response often ends in a line break
      if (token === "") throw new TypeError(`${caller}: getToken must return the token as a string`);
      return token;
    } catch (error) {
      if (controller?.signal.aborted) return ""; // it may have been that of an earlier login
      controller?.abort();
      const { status } = Object(error);
      if (this.url && (status === 401 || status === 403)) onLoggedOut(status);
      else report(error);
      return "";
    }
  }

  /**
   * ask passes no signal to a function, because a login library would take it for options.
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

/** @type {(body: string) => string | undefined} */
function tokenIn(body) {
  const value = jsonIn(body);
  let token = body;
  if (value !== undefined) token = typeof value === "string" ? value : Object(value).token;
  return typeof token === "string" && /^\s*[^\s<>{}"]+\s*$/.test(token) ? token : undefined;
}
