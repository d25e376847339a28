// The options load, refresh, headers and credentials, which queries and lists share.

import { callListener, checkFunctions } from "../base/callback.js";
import { warnOfUnknown } from "../base/options.js";
import { warnOnce } from "../base/warn-once.js";
import { failure, requestFresh, urlIn } from "../base/request.js";

/** @import * as api from "../../index.js" */
/** @import { Connection } from "../connection/connection.js" */
/** @typedef {api.QueryOptions<unknown>} LoadOptions */

const defaultRefresh = 60_000;

/**
 * refreshOf returns the milliseconds between two loads of a query or a list without a change.
 * @type {(options: Pick<LoadOptions, "refresh">) => number}
 */
export const refreshOf = ({ refresh }) => refresh ?? defaultRefresh;

/**
 * checkLoadOptions throws for an invalid option. The argument result names what the function in load must return, for
 * the text of the error.
 * @type {(caller: string, options: LoadOptions, result: string) => void}
 */
export function checkLoadOptions(caller, { load, refresh, headers, credentials, onError }, result) {
  if (typeof load !== "function" && !urlIn(load)) {
    throw new TypeError(`${caller}: load must be a URL, or a function that returns ${result}`);
  }

  const period = refresh ?? defaultRefresh;
  if (!(typeof period === "number" && period > 0)) {
    throw new TypeError(`${caller}: refresh must be a number of milliseconds above 0, or Infinity for no refresh`);
  }

  if (!["object", "function"].includes(typeof (headers ?? {}))) {
    throw new TypeError(`${caller}: headers must be an object, or a function that returns one`);
  }
  if (!["include", "omit", "same-origin"].includes(credentials ?? "omit")) {
    throw new TypeError(`${caller}: credentials must be "include", "omit" or "same-origin"`);
  }
  checkFunctions(caller, { onError });

  if (period < 100) {
    warnOnce("refresh", `${caller}: refresh is in milliseconds, so ${refresh} causes many requests per second`);
  }
}

/**
 * reporterOf returns the function that receives the errors of a query or a list. It looks for onError at each call,
 * because the options of a hook follow its renders.
 * @type {(connection: Connection, options: Pick<LoadOptions, "onError">) => (error: unknown) => void}
 */
export function reporterOf(connection, options) {
  return (error) => callListener(connection.report, () => (options.onError ?? connection.report)(error));
}

/**
 * changesOf returns the options in the argument of reload. Only a plain object has any, because an application can
 * pass reload itself as a callback, which then gets the event of a click or the result of a promise.
 * @type {<T extends object>(caller: string, argument: T | undefined) => Partial<T>}
 */
export function changesOf(caller, argument) {
  if (urlIn(argument)) throw new TypeError(`${caller}: pass another URL as { load: url }`);
  if (!argument || Object.getPrototypeOf(argument) !== Object.prototype) return {};

  warnOfUnknown(caller, argument);
  return argument;
}

/**
 * runLoad calls the function in load, or requests its URL. The status 401 makes the client check its login.
 * @param {Connection} connection
 * @param {LoadOptions} options
 * @param {AbortSignal} signal
 * @param {{ expected: string, read: (text: string, status: number) => unknown }} body as for requestFresh
 * @returns {Promise<unknown>}
 */
export async function runLoad(connection, { load, headers, credentials }, signal, { expected, read }) {
  try {
    if (typeof load === "function") return await load(signal);

    const given = typeof headers === "function" ? await headers() : headers;
    const options = { signal, headers: inLowerCase(given), ...(credentials && { credentials }) };
    return await requestFresh(String(urlIn(load)), options, expected, read);
  } catch (error) {
    if (Object(error).status === 401) connection.identity.tokens?.confirmLogin();
    throw error;
  }
}

/**
 * inLowerCase returns headers as an object with names in lower case. It takes each form that fetch does, and leaves out
 * the headers without a value.
 * @type {(headers: object | null | undefined) => Record<string, string>}
 */
function inLowerCase(headers) {
  const pairs = Symbol.iterator in Object(headers) ? [...Object(headers)] : Object.entries(headers ?? {});
  const present = pairs.filter(([, value]) => value !== undefined && value !== null);

  // fetch would reject a line break too, but its error would quote the value, which is often a secret.
  const [invalid] = present.find(([, value]) => /[\r\n]/.test(String(value).trim())) ?? [];
  if (invalid) throw failure(`the header "${invalid.toLowerCase()}" has an invalid value`);

  return Object.fromEntries(present.map(([name, value]) => [name.toLowerCase(), value]));
}

/**
 * comparableText returns a text that is equal for equal results. It returns null for a value that JSON cannot
 * describe, such as a Map, which therefore always counts as changed.
 * @type {(value: unknown) => string | null}
 */
export function comparableText(value) {
  let isPlain = true;
  try {
    const text = JSON.stringify(value, (_, part) => {
      const isObject = typeof part === "object" && part !== null && !Array.isArray(part);
      if (isObject && ![Object.prototype, null].includes(Object.getPrototypeOf(part))) isPlain = false;
      return part;
    });
    return isPlain ? text : null;
  } catch {
    return null; // it has a BigInt or a cycle
  }
}
