// The requests that the package makes to the application's backend: for a token, and for the data of a list or a query.

import { randomKey } from "./random.js";
import { withoutSecrets } from "./secrets.js";

/**
 * urlIn returns the text of a string or a URL, and null for an empty text or any other value.
 * @type {(value: unknown) => string | null}
 */
export function urlIn(value) {
  const url = typeof value === "string" ? value : Object(value).href;
  return typeof url === "string" && url !== "" ? url : null;
}

/**
 * withoutQuery makes a URL fit for an error, because a query can have a secret.
 * @type {(url: string) => string}
 */
export const withoutQuery = (url) => url.split(/[?#]/)[0];

/**
 * failure returns an error with a reason, which a page can show like that of a rejected join.
 * @type {(reason: string, more?: object) => Error}
 */
export const failure = (reason, more) => Object.assign(new Error(reason), { reason }, more);

/**
 * unseen adds a random parameter to a URL, so that no cache has seen it.
 * @type {(url: string) => string}
 */
const unseen = (url) => url.replace(/^[^#]*/, (start) => `${start}${start.includes("?") ? "&" : "?"}_=${randomKey()}`);

/**
 * @typedef {object} RequestOptions
 * @property {AbortSignal} [signal]
 * @property {"include" | "omit" | "same-origin"} [credentials]
 * @property {Record<string, string>} [headers] with names in lower case
 *
 * @typedef {{ response: Response, text: string }} Fetched
 */

/**
 * requestFresh requests a URL past all caches, and returns what read makes of the body. For an unsuccessful response,
 * it throws an error with the status.
 * @template T
 * @param {string} url
 * @param {RequestOptions} options
 * @param {string} expected describes the expected body, for the text of an error
 * @param {(text: string, status: number) => T | undefined} read parses the body, and returns undefined if it is not the
 *   expected kind
 * @returns {Promise<T>}
 */
export async function requestFresh(url, options, expected, read) {
  const name = withoutQuery(url);
  const { response, text } = await fetchPastCaches(url, options).catch((error) => {
    const cause = withoutSecrets(error);
    throw failure(`${name}: ${Object(cause).message ?? cause}`, { cause });
  });

  const { status } = response;
  if (!response.ok) throw failure(`${name}: status ${status}`, { status, ...retryAfterOf(response) });

  const value = read(text, status);
  if (value !== undefined) return value;

  // A backend whose session has ended often redirects to its login page, so the error points that out.
  const page = /^\s*</.test(text) ? " but HTML, such as a login page" : "";
  const redirect = response.redirected ? `; it was redirected to ${withoutQuery(response.url)}` : "";
  throw failure(`${name}: the response is not ${expected}${page}${redirect}`);
}

/**
 * retryAfterOf reads the header Retry-After, which is a number of seconds or a date. A date is compared with the
 * server's own clock if possible.
 * @type {(response: Response) => { retry_after_ms?: number }}
 */
function retryAfterOf({ headers }) {
  const value = headers?.get("retry-after") ?? "";
  const serverTime = Date.parse(headers?.get("date") ?? "") || Date.now();
  const milliseconds = /^[\d.]+$/.test(value) ? 1000 * Number(value) : Date.parse(value) - serverTime;
  return milliseconds > 0 ? { retry_after_ms: milliseconds } : {};
}

/**
 * fetchPastCaches gets a response that no cache has stored. With no-store, a browser skips its cache and asks proxies
 * to do the same. Setting Cache-Control here instead would cause a CORS preflight.
 *
 * Service workers, CDNs and Expo can ignore no-store. A new URL gets past them, but some backends reject its parameter.
 * So that URL is used only where the platform may ignore the option, or after a response with the header Age.
 * @type {(url: string, options: RequestOptions) => Promise<Fetched>}
 */
async function fetchPastCaches(url, options) {
  if (mayIgnoreNoStore()) return fetchJSON(unseen(url), options);

  const result = await fetchJSON(url, options);
  return Number(result.response.headers.get("age")) > 0 ? fetchJSON(unseen(url), options) : result;
}

/**
 * mayIgnoreNoStore reports whether the code runs in React Native, or behind a service worker.
 * @returns {boolean}
 */
function mayIgnoreNoStore() {
  try {
    const { navigator } = globalThis;
    return navigator?.product === "ReactNative" || Boolean(navigator?.serviceWorker?.controller);
  } catch {
    return false; // a sandboxed frame may not read serviceWorker, and has none
  }
}

/**
 * The routes that have refused to respond with JSON, such as those in the browser pipeline of Phoenix.
 * @type {Set<string>}
 */
const refusingRoutes = new Set();
const maxRefusingRoutes = 1000;

/**
 * fetchJSON asks for JSON alone, because Rails takes a request that also accepts other types for a page view. If the
 * route responds with the status 406, it repeats the request with other types, and remembers that for the route.
 * @type {(url: string, options: RequestOptions) => Promise<Fetched>}
 */
async function fetchJSON(url, options) {
  const route = withoutQuery(url);
  const acceptsAny = refusingRoutes.has(route);
  const headers = { accept: acceptsAny ? "application/json, */*;q=0.1" : "application/json", ...options.headers };
  const response = await fetch(url, { ...options, headers, cache: "no-store" });
  const text = await response.text();
  if (response.status !== 406 || acceptsAny || options.headers?.accept) return { response, text };

  if (refusingRoutes.size >= maxRefusingRoutes) refusingRoutes.clear();
  refusingRoutes.add(route);
  return fetchJSON(url, options);
}

/**
 * jsonIn returns undefined for text that is not JSON.
 * @type {(text: string) => unknown}
 */
export function jsonIn(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
