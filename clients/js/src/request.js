// The requests that the package makes to the application's backend: for a token, and for the items of a list.

import { randomKey } from "./message.js";
import { withoutSecrets } from "./secrets.js";

/** @type {(value: unknown) => string | null} returns null for anything but a string or a URL */
export function urlIn(value) {
  const url = typeof value === "string" ? value : Object(value).href;
  return typeof url === "string" && url !== "" ? url : null;
}

/** @type {(url: string) => string} A query can have a secret. */
export const withoutQuery = (url) => url.split(/[?#]/)[0];

/** @type {(reason: string, more?: object) => Error} A page can show its reason, like that of a rejected join. */
export const failure = (reason, more) => Object.assign(new Error(reason), { reason }, more);

/** @type {(url: string) => string} returns a URL that no cache has seen */
const unseen = (url) => url.replace(/^[^#]*/, (start) => `${start}${start.includes("?") ? "&" : "?"}_=${randomKey()}`);

/**
 * requestFresh returns what read makes of the body of a successful response. Its error has the status of any other.
 * @template T
 * @param {string} url
 * @param {{ signal?: AbortSignal, credentials?: "include" | "omit" | "same-origin" }} options
 * @param {string} expected describes the body in an error
 * @param {(text: string) => T | undefined} read returns undefined for another body
 * @returns {Promise<T>}
 */
export async function requestFresh(url, options, expected, read) {
  const name = withoutQuery(url);
  const { response, text } = await fetchPastCaches(url, options).catch((error) => {
    const cause = withoutSecrets(error);
    throw failure(`${name}: ${Object(cause).message ?? cause}`, { cause });
  });
  if (!response.ok) throw failure(`${name}: status ${response.status}`, { status: response.status });
  const value = read(text);
  if (value !== undefined) return value;
  const page = /^\s*</.test(text) ? " but HTML, such as a login page" : "";
  const redirect = response.redirected ? `; it was redirected to ${withoutQuery(response.url)}` : "";
  throw failure(`${name}: the response is not ${expected}${page}${redirect}`);
}

/**
 * With no-store, a browser skips its cache and asks proxies to do the same, and React Native changes
 * the URL. A header of our own would cause a CORS preflight. Service workers and CDNs can ignore all
 * that. A new URL gets past them, but some backends reject its parameter, so it needs a cause.
 * @type {(url: string, options: object) => Promise<{ response: Response, text: string }>}
 */
async function fetchPastCaches(url, options) {
  const headers = { accept: "application/json, */*;q=0.1" };
  const init = { ...options, headers, cache: /** @type {const} */ ("no-store") };
  /** @type {(target: string) => Promise<{ response: Response, text: string }>} */
  const get = async (target) => {
    const response = await fetch(target, init);
    return { response, text: await response.text() };
  };
  if (globalThis.navigator?.serviceWorker?.controller) return get(unseen(url));
  const result = await get(url);
  return Number(result.response.headers.get("age")) > 0 ? get(unseen(url)) : result;
}

/** @type {(text: string) => unknown} returns undefined for text that is not JSON */
export function jsonIn(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
