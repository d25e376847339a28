import { claimsOf } from "./token.js";

/**
 * Login is the time from a connect of the application to its disconnect, or to a change of the user.
 * @typedef {object} Login
 * @property {string} [user] absent until it is known
 * @property {boolean} [named] the user is a name; otherwise it is a text that a new token can change
 * @property {object} [asking] the latest request for a token, while it may still reveal the user
 * @property {Map<string, object>} [stores] those that have had it as their last user, by the key of that item
 */

/**
 * Naming is the time in which the application gives the same name.
 * @typedef {object} Naming
 * @property {string | null} name
 * @property {string} [subject] the claim sub of its first token
 * @property {boolean} [outdated] its latest token has another one, as after a login in another tab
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
    this.naming = /** @type {Naming} */ ({ name: null });
  }

  /** @returns {void} */
  begin() {
    if (this.over) this.current = {};
    [this.active, this.over] = [true, false];
  }

  /** @returns {void} */
  end() {
    const { current } = this;
    this.over ||= this.active;
    this.active = false;
    // A request that is under way can return the token of the next user. A connect that follows at once, as in the strict mode of React, is no logout.
    void Promise.resolve().then(() => this.over && (current.asking = undefined));
  }

  /** @type {(login: Login, credentials: string | null) => boolean} reports whether there is news about a user */
  learn(login, credentials) {
    const claimed = credentials === null ? null : userOf(credentials);
    const name = this.validName(claimed?.named && login === this.current ? claimed.user : undefined);
    const found = name === null ? claimed : { user: name, named: true };
    if (!found || (found.user === login.user && found.named === login.named)) return false;
    if (!login.named) Object.assign(login, found);
    else if (found.named && login === this.current) this.current = found;
    return true;
  }

  /** @type {(subject?: string) => string | null} returns the name that the application gives, unless it has outlasted its user */
  validName(subject) {
    const name = this.name ?? (this.getUser && String(this.getUser() ?? ""));
    if (name !== this.naming.name) {
      this.naming = { name }; // the token may be older than the name
    } else if (subject !== undefined) {
      this.naming.subject ??= subject;
      this.naming.outdated = subject !== this.naming.subject;
    }
    return this.naming.outdated ? null : name;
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
