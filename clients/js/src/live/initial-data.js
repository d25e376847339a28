// The checks of the options initialData and loadEarly, with which a query or a list has data before its first join.

import { isPromise } from "../base/callback.js";

/**
 * checkStartOptions throws for an invalid option.
 * @type {(caller: string, options: { initialData?: unknown, loadEarly?: unknown }) => void}
 */
export function checkStartOptions(caller, { initialData, loadEarly }) {
  if (typeof initialData === "function" || isPromise(initialData)) {
    throw new TypeError(`${caller}: initialData must be the data itself, not a function or a promise`);
  }
  if (typeof (loadEarly ?? false) !== "boolean") throw new TypeError(`${caller}: loadEarly must be true or false`);
}
