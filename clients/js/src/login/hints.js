// What credentials suggest about their user. That counts only where no edge names the user: before the
// first connection, on an edge older than 0.6.0, and for a guest.

import { claimsOf } from "./token.js";

/**
 * @typedef {object} Hints
 * @property {string} [subject] the claim sub
 * @property {string} [mark] the part of the credentials that a renewal keeps
 */

/** @type {(params: import("../../phoenix.js").Params) => string} */
export const credentialsIn = (params) => String(params.token || params.access_token || JSON.stringify(params));

/** @type {(credentials: string) => Hints} */
export function hintsOf(credentials) {
  const claims = claimsOf(credentials);
  const mark = claims ? JSON.stringify({ ...claims, exp: 0, iat: 0, nbf: 0, jti: 0 }) : credentials;
  return claims?.sub === undefined ? { mark } : { mark, subject: String(claims.sub) };
}

/** @type {(login: import("./logins.js").Login) => string | undefined} never returns credentials */
export const labelOf = (login) => login.name ?? login.subject;

/** @type {(a: import("./logins.js").Login, b: import("./logins.js").Login) => boolean} */
export function seemSame(a, b) {
  if (a.subject !== undefined && b.subject !== undefined) return a.subject === b.subject;
  return labelOf(a) === labelOf(b) && (labelOf(a) !== undefined || a.mark === b.mark);
}

/** OwnCheck stands in for an edge that does not check the expected user. */
export class OwnCheck {
  /** @param {string} expected */
  constructor(expected) {
    this.expected = expected;
    this.reported = false;
    this.named = false; // a token has had the name in a claim, so each token of the user has
    this.namedInSub = false; // other claims then have the name only by chance
    this.first = /** @type {Hints | null} */ (null);
    this.refuted = false; // the latest edge that checks has found another user, or none
  }

  /** @type {(credentials: string) => void} notes that an edge has found the expected user behind credentials */
  confirm(credentials) {
    [this.refuted, this.first] = [false, null];
    this.allows(credentials);
  }

  /** @type {(reason: unknown) => void} notes why an edge has refused a connection */
  refused(reason) {
    this.refuted ||= reason === "another user" || reason === "login required";
  }

  /** @type {(report: (error: unknown) => void) => void} tells the application once that the edge checks nothing */
  warn(report) {
    if (this.reported) return;
    this.reported = true;
    const text = "the edge does not check expectedUser, so a changed cookie goes unnoticed; upgrade it to 0.6.0";
    report(Object.assign(new Error(text), { name: "UncheckedError" }));
  }

  /** @type {(credentials: string) => boolean} A connect handler may translate names, so a token need not have one. */
  allows(credentials) {
    const claims = claimsOf(credentials);
    if (!claims) return !this.refuted;
    if (this.expected === "") return !this.refuted && !claims.sub;
    this.namedInSub ||= hintsOf(credentials).subject === this.expected;
    const candidates = this.namedInSub ? [claims.sub] : Object.values(claims);
    const hasName = candidates.some((value) => String(value) === this.expected);
    this.named ||= hasName;
    this.first ??= hintsOf(credentials);
    return this.named ? hasName : !this.refuted && hintsOf(credentials).subject === this.first.subject;
  }
}
