import { claimsOf } from "./token.js";

/**
 * Login is the time from a connect of the application to its disconnect, or to a change of the user.
 * @typedef {object} Login
 * @property {string} [user] absent until it is known
 * @property {boolean} [named] the user is a name; otherwise it is a text that a new token can change
 * @property {string} [subject] the claim sub of its first token
 * @property {object} [asking] the latest request for a token, while it may still reveal the user
 */

/** Logins decides whether a message belongs to the current user of a socket. */
export class Logins {
  constructor() {
    this.current = /** @type {Login} */ ({});
    this.connected = this.current; // of the latest connection
    this.active = false; // between connect and disconnect
    this.over = false; // the next connect begins a new login
    this.first = this.current; // only its user can be the last one of a store
    this.getUser = /** @type {(() => unknown) | null} */ (null); // with identify
    this.name = /** @type {string | null} */ (null); // the argument of connect
  }

  /** @returns {void} */
  begin() {
    if (this.over) this.current = {};
    [this.active, this.over] = [true, false];
  }

  /** @returns {void} */
  end() {
    this.over ||= this.active;
    this.active = false;
  }

  /** @type {(login: Login, credentials: string | null) => boolean} reports whether there is news about a user */
  learn(login, credentials) {
    const claimed = credentials === null ? null : userOf(credentials);
    if (claimed?.named && login === this.current) this.checkSubject(claimed.user);
    const name = this.name ?? (this.getUser && String(this.getUser() ?? ""));
    const found = name === null ? claimed : { user: name, named: true };
    if (!found || (found.user === login.user && found.named === login.named)) return false;
    if (!login.named) Object.assign(login, found);
    else if (found.named && login === this.current) this.current = found;
    return true;
  }

  /** @type {(subject?: string) => void} drops a name that has outlasted its user, as after a login in another tab */
  checkSubject(subject) {
    this.current.subject ??= subject;
    if (subject !== this.current.subject) this.name = null;
  }

  /** @type {(login: Login) => "same" | "other" | "undecided"} compares the user of a login with the current one */
  compare(login) {
    const { user } = this.current;
    if (login === this.current) return "same";
    if (user === undefined || (login.user === undefined && login.asking)) return "undecided";
    return login.user === user ? "same" : "other";
  }
}

/** @type {(params: import("../phoenix.js").Params) => string} */
export const credentialsIn = (params) => String(params.token || params.access_token || JSON.stringify(params));

/** @type {(credentials: string) => Login} */
function userOf(credentials) {
  const claims = claimsOf(credentials);
  if (claims?.sub !== undefined) return { user: String(claims.sub), named: true };
  const lasting = claims && JSON.stringify({ ...claims, exp: 0, iat: 0, nbf: 0, jti: 0 });
  return { user: lasting ?? credentials, named: false };
}
