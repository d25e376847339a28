import { OwnCheck, hintsOf } from "./hints.js";

/** @import { ChannelState } from "../channel/channel.js" */
/** @import { Frame } from "../connection/wire.js" */

export const userEvent = "skein:user";
export const anotherUser = "another user";
export const loggedOut = "logged out";

/** @type {(caller: string, user: unknown) => string} */
export function checkedUser(caller, user) {
  if (typeof user === "string" || Number.isSafeInteger(user)) return String(user);
  throw new TypeError(`${caller}: expectedUser must be the name or the id that the server has, or "" for a guest`);
}

/** Admission follows what the edges say about the user of a socket: they name it, or they refuse it. */
export class Admission {
  /** @param {import("../connection/connection.js").Connection} owner */
  constructor(owner) {
    this.owner = owner;
    this.logins = owner.logins;
    this.ownCheck = /** @type {OwnCheck | null} */ (null); // with an expected user
    this.credentials = ""; // of the latest connection, except for cookies
    this.greeted = false; // the first frame of this connection has arrived
    this.checked = /** @type {boolean | null} */ (null); // whether the latest edge knows the event for users
    this.admitted = ""; // the credentials of that connection, until they are refused
    this.refusal = /** @type {string | null} */ (null); // the reason for which the latest attempt has failed
    this.reported = /** @type {string | null} */ (null); // the latest reason since a connection has worked
    this.foreign = false; // since a refusal of another user or a logout, no connection has worked; cookies remain
    owner.connector.listeners.add((state) => state === "waiting" && this.waiting());
  }

  /** @type {(user: string) => void} */
  expect(user) {
    const { logins, owner } = this;
    if (logins.active || logins.over || logins.expected !== null || [...owner.channels].some(({ store }) => store)) {
      throw new Error("SkeinClient: the Socket is in use already; with expectedUser, pass a new one");
    }
    logins.expected = user;
    logins.learn({ name: user, known: user });
    this.ownCheck = new OwnCheck(user);
  }

  /** @returns {Record<string, string>} Browsers hide the response to a handshake, so these ask for close frames. */
  params() {
    const { expected } = this.logins;
    return { _skein_wait: "1", _skein_identify: "1", ...(expected !== null && { _skein_user: expected }) };
  }

  /** @returns {void} asks the application for its user */
  askApp() {
    const { logins, owner } = this;
    const facts = logins.newName();
    if (!facts) return;
    if (logins.learn(facts)) {
      owner.authenticator?.forget();
      this.reconnect();
    }
    owner.identified();
  }

  /** @type {(credentials: string) => void} follows a new token, or the parameters of an attempt */
  obtained(credentials) {
    const { logins, ownCheck } = this;
    const before = logins.current;
    this.askApp();
    if (logins.current !== before) return; // the token may be older than the name
    if (ownCheck) {
      // Each token counts, but the next edge may know better, so only an open connection ends.
      if (!ownCheck.allows(credentials) && this.owner.isOpen && this.greeted && !this.checked) this.refuse();
      return;
    }
    // After a logout, a token cannot tell who wrote the earlier messages. An edge that names users knows better.
    if (logins.over || (this.checked && logins.current.known)) return;
    if (logins.learn(hintsOf(credentials))) this.reconnect();
    this.owner.identified();
  }

  /** @returns {boolean} false while a join could be another user's; the first frame then decides */
  mayJoin() {
    const { owner, ownCheck } = this;
    if (this.greeted || !ownCheck || ownCheck.allows(this.credentials)) return true;
    if (owner.isOpen) owner.probe(); // an older edge sends no frame by itself
    return false;
  }

  /** @type {(frame: Frame) => void} precedes the handling of each frame, and can end the connection */
  receive({ topic, event, payload }) {
    const { owner, ownCheck, credentials } = this;
    const told = topic === "phoenix" && event === userEvent;
    if (this.greeted && !told) return;
    [this.greeted, this.checked] = [true, told];
    if (ownCheck && !told) {
      const tokens = [credentials, owner.authenticator?.token.text ?? ""];
      ownCheck.warn(owner.report);
      if (!tokens.every((token) => ownCheck.allows(token))) return this.refuse();
    }
    if (this.refusal !== null) owner.connector.announce(); // the state has been open since the handshake
    [this.admitted, this.refusal, this.reported, this.foreign] = [credentials, null, null, false];
    if (told) ownCheck?.confirm(credentials);
    if (ownCheck) return owner.identified();
    const { user } = Object(payload);
    const named = told && (user || !owner.authenticator); // an open mount takes an expired token for none
    const facts = { ...(named && { known: String(user) }), ...(told && { guest: !user }) };
    this.logins.learn({ ...hintsOf(credentials), ...facts, heard: true });
    owner.identified();
  }

  /** @type {(channel: ChannelState, user: string) => void} follows a join whose user is not that of the socket */
  channelNamed(channel, user) {
    const { logins } = this;
    const earlier = channel.user ?? user;
    channel.user = user;
    if (earlier === user || logins.current.known) return this.doubtToken();
    logins.replace();
    this.reconnect();
    this.owner.identified();
  }

  /** @returns {void} lets a handshake show whose the latest token is, unless only its times have changed */
  doubtToken() {
    const token = this.owner.authenticator?.token.text;
    if (this.checked && token && hintsOf(token).mark !== hintsOf(this.credentials).mark) this.reconnect();
  }

  /** @returns {void} A connection keeps its user, so the next user needs another one. */
  reconnect() {
    this.owner.drop({ reason: "user changed" });
  }

  /** @returns {void} does what an older edge should have done */
  refuse() {
    this.reconnect();
    this.admitted = "";
    this.rejected(anotherUser);
  }

  /** @type {(reason: string) => void} follows the end of a connection that the edge has refused */
  refused(reason) {
    this.ownCheck?.refused(reason);
    this.rejected(reason);
  }

  /** @type {(report: (error: unknown) => void) => void} follows the backend's refusal of a token */
  loginEnded(report) {
    const { owner, refusal } = this;
    if (owner.connector.state === "closed") return;
    if (owner.connector.busy) owner.drop({ reason: loggedOut });
    else if (refusal !== loggedOut) owner.connector.announce();
    [this.admitted, this.foreign] = ["", true];
    this.tell(loggedOut, report);
  }

  /** @returns {void} follows the end of a connection or an attempt */
  waiting() {
    const { current } = this.logins;
    if (this.refusal !== null || current.wasOffline) return;
    current.wasOffline = true;
    for (const { outbox } of this.owner.channels) outbox.announce();
  }

  /** @type {(reason: string) => void} tells the application about a refusal by the edge or by this client */
  rejected(reason) {
    const { authenticator } = this.owner;
    const outdated = authenticator && this.admitted === this.credentials; // a new token may be all that is needed
    this.admitted = "";
    this.foreign ||= reason === anotherUser;
    if (reason === anotherUser) authenticator?.forget();
    else authenticator?.token.doubt();
    if (!outdated) this.tell(reason);
  }

  /** @type {(reason: string, report?: (error: unknown) => void) => void} */
  tell(reason, report = this.owner.report) {
    this.refusal = reason;
    if (reason === this.reported) return;
    this.reported = reason;
    report(Object.assign(new Error(`the connection was refused: ${reason}`), { name: "RefusedError", reason }));
  }
}
