// How a store names the user of a message or a cursor. The field names are part of the stored format.

import { isBlank, labelOf, storedGuest } from "./logins.js";

/** @import { Login } from "./logins.js" */

/**
 * StoredUser is the label of a login. With null, the login had no label. With false, its user was never known.
 * @typedef {string | null | false} StoredUser
 */

/**
 * Author has the label of a login, and in known the user that an edge has named.
 * @typedef {{ user: StoredUser, known?: string }} Author
 */

/**
 * The login of stored data whose user nobody can tell. It stays blank.
 * @type {Login}
 */
export const nobody = {};

/**
 * authorOfLogin returns null for a blank login.
 * @type {(login: Login) => Author | null}
 */
export function authorOfLogin(login) {
  if (isBlank(login)) return null;
  const user = labelOf(login) ?? null;
  const isGuest = login.isGuest && user === null;
  return { user, known: login.knownUser || (isGuest ? "" : undefined) };
}

/**
 * loginOfAuthor returns null for data without any name, which belongs to whoever is logged in next.
 * @type {(author: Author) => Login | null}
 */
export function loginOfAuthor({ user, known }) {
  if (user === false) return nobody;
  if (user === null && known === "") return storedGuest;
  if (typeof user !== "string" && known === undefined) return null;
  return { appName: user ?? undefined, knownUser: known };
}
