import { labelOf, seemSame } from "./hints.js";

/**
 * Login is the time from a connect of the application to its disconnect, or to a change of the user.
 * @typedef {import("./hints.js").Hints & LoginFields} Login
 *
 * @typedef {object} LoginFields
 * @property {string} [known] the user as the edge names it; empty for a guest
 * @property {boolean} [guest] the latest edge has named no user, if only because a token had expired
 * @property {string} [name] the user as the application names it
 * @property {string} [offered] the application's latest name, which can have outlasted its user
 * @property {boolean} [heard] an edge has said all that it knows
 * @property {boolean} [wasOffline] an attempt to connect has failed without a refusal
 * @property {boolean} [replaced] another user has followed
 * @property {Map<string, object>} [stores] those that have had it as their last user, by the key of that item
 */

/** @type {(login: Login) => boolean} reports whether nothing at all is known about its user */
export const isBlank = (login) => (labelOf(login) ?? login.mark ?? login.known) === undefined;

/** @type {Login} of the stored data of a guest without any name */
export const storedGuest = { known: "", guest: true };

/** Logins decides whether a message belongs to the current user. With an expected user, there is only one login. */
export class Logins {
  constructor() {
    this.expected = /** @type {string | null} */ (null);
    this.current = /** @type {Login} */ ({});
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
    this.over ||= this.active && this.expected === null;
    this.active = false;
  }

  /** @returns {Login | null} the name that the application gives, if it is a new one */
  newName() {
    const name = this.name ?? (this.getUser && String(this.getUser() ?? ""));
    return name === null || name === this.current.offered || this.expected !== null ? null : { name, offered: name };
  }

  /** @type {(facts: Login) => boolean} adds to the current login, and reports whether another one had to begin */
  learn(facts) {
    const { current } = this;
    /** @type {(mine?: string, theirs?: string) => boolean} */
    const differ = (mine, theirs) => mine !== undefined && theirs !== undefined && mine !== theirs;
    const guessed = !(current.known && facts.known) && differ(current.subject, facts.subject);
    const changed = guessed || differ(current.known, facts.known) || differ(labelOf(current), facts.name);
    if (changed) this.replace();
    Object.assign(this.current, facts);
    return changed;
  }

  /** @returns {void} */
  replace() {
    this.current.replaced = true;
    this.current = { offered: this.current.offered };
  }

  /** @type {(login: Login) => "same" | "other" | "undecided"} compares the user of a login with the current one */
  compare(login) {
    const { current } = this;
    if (login === current) return "same";
    if (login === storedGuest && !current.heard) return "undecided";
    if (login === storedGuest) return current.guest && !current.known && !labelOf(current) ? "same" : "other";
    if (login.replaced || (login.name ?? current.name) !== (current.name ?? login.name)) return "other";
    if (login.known !== undefined && current.known !== undefined && (login.known || current.known)) {
      return login.known === current.known ? "same" : "other";
    }
    if (isBlank(current)) return "undecided";
    if (seemSame(login, current)) return "same";
    return login.known && !current.heard ? "undecided" : "other";
  }

  /** @type {(login: Login) => boolean} While no edge can tell, stored data without a label counts as the user's. */
  mayShow(login) {
    const { current } = this;
    const verdict = this.compare(login);
    const isNameless = (Boolean(login.known) || login === storedGuest) && (labelOf(login) ?? login.mark ?? labelOf(current)) === undefined;
    return verdict === "same" || (verdict === "undecided" && isNameless && Boolean(current.wasOffline));
  }
}
