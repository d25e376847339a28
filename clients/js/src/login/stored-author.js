// A store keeps the author of each message and cursor, because a login does not outlast its page. These functions
// translate between a login and a stored author. The field names are part of the stored format.

import { isBlank, labelOf, storedGuest } from "./logins.js";

/** @import { Login } from "./logins.js" */

/**
 * StoredUser is the label of a login: the application's name of the user, or else the subject of the token. With null,
 * the login had no label. With false, its user was never known.
 * @typedef {string | null | false} StoredUser
 */

/**
 * @typedef {object} Author
 * @property {StoredUser} user The label of the login.
 * @property {string} [known] The user as an edge has named it. It is empty for a guest without a label.
 */

/**
 * The login of stored data whose user nobody can tell. It stays blank.
 * @type {Login}
 */
export const nobody = {};

/**
 * authorOfLogin returns the author to store for a login, or null if nothing is known about its user.
 * @type {(login: Login) => Author | null}
 */
export function authorOfLogin(login) {
  if (isBlank(login)) return null;

  // A login with a label is not stored as a guest's, because its token may only have expired.
  const user = labelOf(login) ?? null;
  const isGuest = login.isGuest && user === null;
  return { user, known: login.knownUser || (isGuest ? "" : undefined) };
}

/**
 * loginOfAuthor returns the login of a stored author. It returns null for data without any name, which belongs to
 * whoever is logged in next.
 * @type {(author: Author) => Login | null}
 */
export function loginOfAuthor({ user, known }) {
  if (user === false) return nobody;
  if (user === null && known === "") return storedGuest;
  if (typeof user !== "string" && known === undefined) return null;
  return { appName: user ?? undefined, knownUser: known };
}
