// The options initialData and loadEarly, with which a query or a list has data before its first join.

import { isPromise } from "../base/callback.js";
import { isNamed } from "../login/logins.js";

/** @import { Identity } from "../login/identity.js" */
/** @import { Login } from "../login/logins.js" */

/**
 * For each object that was passed as initialData, the login under which that first happened. A page keeps its rendered
 * data for as long as it lives, so it can pass the same object again after its user has changed, and also to another
 * client.
 * @type {WeakMap<object, Login>}
 */
const owners = new WeakMap();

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

/**
 * claimInitialData gives the data to the current login, unless an earlier call has given it to another one. It returns
 * the login to which the data belongs, or null if the page must not show the data.
 * @type {(identity: Identity, data: unknown) => Login | null}
 */
export function claimInitialData(identity, data) {
  if (data === undefined) return null;

  const key = Object(data); // a number or a string gets a new key each time, and so has no earlier owner
  const owner = owners.get(key) ?? identity.current;
  owners.set(key, owner);
  if (!identity.hasLostLogin) identity.pinToken();
  if (!identity.mayShowEarlyData(owner)) return null;

  // A login without a name cannot be compared with later ones, so the current login takes its place.
  return isNamed(owner) ? owner : identity.current;
}
