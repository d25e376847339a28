import { guarded } from "../base/callback.js";
import { Admission, anotherUser, loggedOut } from "./admission.js";
import { Authenticator } from "./authenticator.js";
import { FallbackUserCheck } from "./fallback-check.js";
import { hintsOf } from "./hints.js";
import { Logins, isBlank, isNamed, labelOf } from "./logins.js";

/** @import { ConnectionState, GetToken } from "../../index.js" */
/** @import { Login, Verdict } from "./logins.js" */
/** @import { Author } from "./stored-author.js" */

/**
 * Owner is all that this folder knows of a connection.
 * @typedef {object} Owner
 * @property {boolean} isOpen
 * @property {{ state: ConnectionState, busy: boolean, announce(): void }} connector
 * @property {OwnerWire} wire
 * @property {(error: unknown) => void} report
 * @property {(closing: { reason: string }) => void} drop ends the connection, after which the next one is due
 * @property {() => void} probe sends a heartbeat
 * @property {() => void} identified lets the channels and queries react to news about the user
 * @property {() => Promise<unknown>} pushToken gives the latest token to all channels
 *
 * @typedef {object} OwnerWire
 * @property {{ timeout: number }} timing
 * @property {() => string} credentials
 * @property {(current: () => string, param?: string) => void} useToken
 */

export const userEvent = "skein:user";

/**
 * checkedUser returns the option expectedUser as a string, or throws.
 * @type {(caller: string, user: unknown) => string}
 */
export function checkedUser(caller, user) {
  if (typeof user === "string" || Number.isSafeInteger(user)) return String(user);
  throw new TypeError(`${caller}: expectedUser must be the name or the id that the server has, or "" for a guest`);
}

/**
 * Identity knows who the user of a socket is, and decides what may be sent and shown. Other parts report events to it
 * and ask it, but change none of its state. README.md in this folder lists the states and gives the reasons.
 */
export class Identity {
  /** @param {Owner} owner */
  constructor(owner) {
    /** @private */
    this.owner = owner;
    /** @private */
    this.logins = new Logins();
    /** @private */
    this.admission = new Admission();
    /**
     * It is null unless the application has passed getToken.
     * @private
     * @type {Authenticator | null}
     */
    this.authenticator = null;
    /**
     * It is null unless the application has passed expectedUser.
     * @private
     * @type {FallbackUserCheck | null}
     */
    this.fallbackCheck = null;
    /**
     * The token or the parameters of the latest attempt to connect. The client cannot see its cookies.
     * @private
     */
    this.credentials = "";
    /**
     * Whether a frame has arrived since that attempt began.
     * @private
     */
    this.firstFrameArrived = false;
    /**
     * Whether the edge of the latest first frame names its users. One that does not name them checks nothing either.
     * @private
     */
    this.edgeNamesUsers = false;
    /**
     * Whether the application has ended the client for good, as it does at a logout.
     * @private
     */
    this.isClosed = false;
  }

  // What other parts ask.

  /** @returns {Login} */
  get current() {
    return this.logins.current;
  }

  /** @returns {string | null} */
  get expectedUser() {
    return this.logins.expected;
  }

  /**
   * The reason for which the latest attempt to connect was refused, or null.
   * @returns {string | null}
   */
  get refusal() {
    return this.admission.refusal;
  }

  /**
   * Whether the page's cookie is known to be another user's or nobody's, so that no load may begin.
   * @returns {boolean}
   */
  get hasLostLogin() {
    return this.admission.hasLostLogin;
  }

  /**
   * Whether the latest connection has had a frame. A refused connection opens too, but gets none.
   * @returns {boolean}
   */
  get hasFirstFrame() {
    return this.firstFrameArrived;
  }

  /**
   * Whether no other login has preceded the current one in this page.
   * @returns {boolean}
   */
  get isFirstLogin() {
    return this.logins.isFirst;
  }

  /**
   * The login to which a new channel belongs. After a disconnect it is a blank one, because anybody may come next.
   * @returns {Login}
   */
  get loginOfNewChannel() {
    return this.logins.isOver ? {} : this.logins.current;
  }

  /**
   * What other parts may do with the tokens, or null without getToken.
   * @returns {import("./authenticator.js").Tokens | null}
   */
  get tokens() {
    return this.authenticator;
  }

  /**
   * author returns the login to which a new message belongs. If the application now names another user, it first ends
   * the connection of the previous one.
   * @returns {Login}
   */
  author() {
    this.askApp();
    return this.logins.current;
  }

  /**
   * compare says whether a login has the current user. A message may be sent only with the verdict "same".
   * @type {(login: Login) => Verdict}
   */
  compare(login) {
    return this.logins.compare(login);
  }

  /**
   * mayShow reports whether the application may see an unsent message of a login.
   * @type {(login: Login) => boolean}
   */
  mayShow(login) {
    return this.logins.mayShow(login);
  }

  /**
   * isStillLoggedIn reports whether nothing suggests that the user of a login has left.
   * @type {(login: Login) => boolean}
   */
  isStillLoggedIn(login) {
    if (this.logins.isOver || this.hasLostLogin) return false;
    return this.logins.compare(login) === "same";
  }

  /**
   * mustForget reports whether what was received under a login belongs to another user. A blank login has nothing.
   * @type {(login: Login) => boolean}
   */
  mustForget(login) {
    return !isBlank(login) && this.logins.compare(login) === "other";
  }

  /**
   * mayShowEarlyData judges data that a page has before its first join. It is stricter than mustForget, because the
   * login of such data can end before anybody has named its user, and can then never be compared with the next one.
   * @type {(login: Login) => boolean}
   */
  mayShowEarlyData(login) {
    const isAdmitted = this.owner.isOpen && this.firstFrameArrived;
    const hasOtherCookie = this.hasLostLogin || (!isAdmitted && this.hasTokenOfAnotherUser());
    const hasEndedUnknown = Boolean(login.isFollowed) && !isNamed(login) && !login.isGreeted;
    return !this.isClosed && !hasOtherCookie && !hasEndedUnknown && !this.mustForget(login);
  }

  /**
   * isCertainlyOther reports whether the verdict "other" is more than a guess. Credentials without a name also differ
   * between two logins of the same user.
   * @type {(login: Login) => boolean}
   */
  isCertainlyOther(login) {
    return Boolean(login.isReplaced) || isNamed(login) || isNamed(this.logins.current);
  }

  /**
   * bestLoginFor returns the current login in place of an earlier one of the same user, once an edge has described it.
   * @type {(login: Login) => Login}
   */
  bestLoginFor(login) {
    const { current } = this.logins;
    return current.isGreeted && this.logins.compare(login) === "same" ? current : login;
  }

  /**
   * mayTake reports whether the client may send or remove stored data. With an expected user, it must be that user's.
   * @type {(author: Author) => boolean}
   */
  mayTake({ user, known }) {
    const { expected, connectName } = this.logins;
    if (expected === null) return true;
    if (known !== undefined) return known === expected;
    return user === expected || (connectName !== null && user === connectName);
  }

  /**
   * mayJoin is false while a join could be that of another user. The first frame then decides.
   * @returns {boolean}
   */
  mayJoin() {
    const { owner, fallbackCheck } = this;
    if (this.firstFrameArrived || !fallbackCheck || fallbackCheck.allows(this.credentials)) return true;
    if (owner.isOpen) owner.probe(); // an older edge sends no frame by itself
    return false;
  }

  /**
   * hasTokenOfAnotherUser reports whether the latest attempt to connect had credentials that cannot be the expected
   * user's. That is the only sign of another login while no edge is reachable.
   * @returns {boolean}
   */
  hasTokenOfAnotherUser() {
    return this.credentials !== "" && this.fallbackCheck?.allows(this.credentials) === false;
  }

  /**
   * handshakeParams asks the edge to name and check the user. Browsers hide the response to a handshake, so the
   * parameters also ask for a refusal in a close frame.
   * @returns {Record<string, string>}
   */
  handshakeParams() {
    const { expected } = this.logins;
    const user = expected !== null && { _skein_user: expected };
    return { _skein_wait: "1", _skein_identify: "1", ...user, ...this.authenticator?.moveParams() };
  }

  // What the application does.

  /**
   * expect ties the socket to one user for good. It throws if anybody else could have used the socket or its store.
   * @type {(user: string, socket: { hasStore: boolean }) => void}
   */
  expect(user, { hasStore }) {
    const { logins } = this;
    if (logins.isActive || logins.isOver || logins.expected !== null || hasStore) {
      throw new Error("SkeinClient: the Socket is in use already; with expectedUser, pass a new one");
    }
    logins.expect(user);
    this.fallbackCheck = new FallbackUserCheck(user);
  }

  /**
   * useTokens lets the socket get its tokens from the application.
   * @param {GetToken} getToken
   * @param {{ caller: string, param?: string, report: (error: unknown) => void }} options
   * @returns {import("./authenticator.js").Tokens}
   */
  useTokens(getToken, options) {
    this.authenticator = new Authenticator(this.owner, getToken, options, {
      isLoggedIn: () => this.logins.isActive,
      onToken: (token, { mayBeOfAnotherLogin }) => {
        this.learnFrom(token);
        if (mayBeOfAnotherLogin && this.owner.isOpen) this.reconnectIfTokenDiffers();
      },
      onLoggedOut: () => this.loggedOutByBackend(options.report),
    });
    return this.authenticator;
  }

  /**
   * useNames takes the function of identify, which is asked before each message and each connection.
   * @type {(getUser: () => unknown) => void}
   */
  useNames(getUser) {
    this.logins.useNames(getUser);
    this.askApp();
  }

  /**
   * needsDisconnectFor reports whether the argument of connect names another user than the running login has.
   * A connection keeps its user, even a guest.
   * @type {(name: string | null) => boolean}
   */
  needsDisconnectFor(name) {
    const { current, expected, isActive } = this.logins;
    return isActive && expected === null && name !== null && name !== labelOf(current);
  }

  /**
   * nameNextLogin takes the argument of connect. It has no effect on a running login.
   * @type {(name: string | null) => void}
   */
  nameNextLogin(name) {
    this.logins.nameNext(name);
  }

  /**
   * begin begins a login, unless one is running.
   * @returns {void}
   */
  begin() {
    // A token that was requested since the disconnect may be the previous user's.
    if (!this.logins.isActive) this.authenticator?.forget();
    this.logins.begin();
    guarded(this.owner.report, () => this.askApp());
    this.owner.identified();
  }

  /**
   * end ends the login and drops its token, because the next connect may be that of another user.
   * @returns {void}
   */
  end() {
    this.logins.end();
    this.admission.reset();
    this.authenticator?.forget();
  }

  /** @returns {void} */
  close() {
    this.isClosed = true;
  }

  // What happens to the connection.

  /**
   * prepare gets the credentials for an attempt to connect, and reports whether the attempt may begin.
   * @returns {true | Promise<boolean>}
   */
  prepare() {
    this.askApp();
    if (this.authenticator) return this.authenticator.prepare();
    this.credentials = this.owner.wire.credentials();
    this.learnFrom(this.credentials);
    return true;
  }

  /**
   * dialed notes the token of the handshake, and waits for a first frame again.
   * @returns {void}
   */
  dialed() {
    if (this.authenticator) this.credentials = this.authenticator.dialed();
    this.firstFrameArrived = false;
  }

  /**
   * tokenExpiredInHandshake reports whether the edge may have admitted the socket without its user.
   * @returns {boolean}
   */
  tokenExpiredInHandshake() {
    return this.authenticator?.expiredInHandshake() ?? false;
  }

  /** @returns {void} */
  opened() {
    this.authenticator?.opened();
  }

  /**
   * receive learns the user from the first frame of a connection. It sees each frame before any channel does, and
   * can end the connection.
   * @type {(frame: { topic: string, event: string, payload: unknown }) => void}
   */
  receive({ topic, event, payload }) {
    const { owner, fallbackCheck, credentials } = this;
    const namesUser = topic === "phoenix" && event === userEvent;
    if (this.firstFrameArrived && !namesUser) return;
    const checkLogin = namesUser && Object(payload).check_login === true;
    if (!this.firstFrameArrived) this.authenticator?.admitted({ checkLogin });
    this.firstFrameArrived = true;
    this.edgeNamesUsers = namesUser;
    if (fallbackCheck && !namesUser) {
      const tokens = [credentials, this.authenticator?.currentToken ?? ""];
      fallbackCheck.warn(owner.report);
      if (!tokens.every((token) => fallbackCheck.allows(token))) return this.refuseAnotherUser();
    }
    // The state has been open since the handshake, so its listeners would not learn that the refusal has ended.
    if (this.admission.refusal !== null) owner.connector.announce();
    this.admission.admit(credentials);
    if (namesUser) fallbackCheck?.confirm(credentials);
    if (fallbackCheck) return owner.identified();
    const { user } = Object(payload);
    // A mount that admits guests takes an expired token for none, so with tokens an empty name proves nothing.
    const isReliable = namesUser && (user || !this.authenticator);
    const facts = { ...(isReliable && { knownUser: String(user) }), ...(namesUser && { isGuest: !user }) };
    this.logins.learn({ ...hintsOf(credentials), ...facts, isGreeted: true });
    owner.identified();
  }

  /**
   * channelUserNamed handles a join whose user is not that of the socket. On a guest's socket, a change of that user
   * is the only sign of a new login.
   * @type {(user: string, earlier: string | null) => void}
   */
  channelUserNamed(user, earlier) {
    if ((earlier ?? user) === user || this.logins.current.knownUser) return this.reconnectIfTokenDiffers();
    this.logins.replace();
    this.reconnect();
    this.owner.identified();
  }

  /**
   * reconnectIfTokenDiffers lets a handshake show whose the latest token is, unless only its times have changed.
   * @returns {void}
   */
  reconnectIfTokenDiffers() {
    const token = this.authenticator?.currentToken;
    if (!this.edgeNamesUsers || !token) return;
    if (hintsOf(token).fingerprint !== hintsOf(this.credentials).fingerprint) this.reconnect();
  }

  /**
   * hurry shortens the pause and the time limit of a request for a token, because the network may be back.
   * @returns {void}
   */
  hurry() {
    this.authenticator?.hurry();
  }

  /**
   * pageLeft prepares for a logout on another page, while this one is in the cache of the back button.
   * @returns {void}
   */
  pageLeft() {
    // If nobody is named, only the old token is sure to be the same user's.
    if (isNamed(this.logins.current)) this.authenticator?.forget();
    this.authenticator?.recheckLoginLater();
  }

  /**
   * sessionEnded drops the token, because a backend may have ended the login.
   * @returns {void}
   */
  sessionEnded() {
    this.authenticator?.forget();
  }

  /**
   * policyViolated asks for a new token before the next connection, because the old one may be the cause.
   * @returns {void}
   */
  policyViolated() {
    this.authenticator?.renewBeforeNextUse();
  }

  /**
   * edgeIsBusy keeps the token. A new one would not help, and costs the busy backend a request.
   * @returns {void}
   */
  edgeIsBusy() {
    this.authenticator?.keepForNextUse();
  }

  /**
   * extraAttemptFailed keeps the token, so that the immediate attempt after a move costs the backend nothing.
   * @returns {void}
   */
  extraAttemptFailed() {
    this.authenticator?.keepForNextUse();
  }

  /**
   * connectionLost plans a check of the login, because the client now misses the disconnect of a logout.
   * @returns {void}
   */
  connectionLost() {
    this.authenticator?.recheckLoginLater();
  }

  /**
   * connectionMoved keeps the token. The next edge says whether the client has missed a disconnect.
   * @returns {void}
   */
  connectionMoved() {
    this.authenticator?.moved();
  }

  /**
   * attemptEnded forgets why an earlier attempt was refused. If this one was refused too, a call of refused follows.
   * @returns {void}
   */
  attemptEnded() {
    this.admission.clearRefusal();
  }

  /**
   * refused handles the edge's refusal of a connection.
   * @type {(reason: string) => void}
   */
  refused(reason) {
    this.fallbackCheck?.refused(reason);
    this.handleRefusal(reason);
  }

  /**
   * noteOffline marks the login as offline, unless the latest attempt was refused. It reports whether that is news,
   * after which mayShow can allow further messages.
   * @returns {boolean}
   */
  noteOffline() {
    if (this.admission.refusal !== null || this.logins.current.wasOffline) return false;
    this.logins.learn({ wasOffline: true });
    return true;
  }

  /**
   * askApp asks the application for its user, and ends the connection if that is another one.
   * @private
   * @returns {void}
   */
  askApp() {
    const { logins } = this;
    const facts = logins.newAppName();
    if (!facts) return;
    if (logins.learn(facts)) {
      this.authenticator?.forget();
      this.reconnect();
    }
    this.owner.identified();
  }

  /**
   * learnFrom checks a new token, or the parameters of an attempt, for a change of the user.
   * @private
   * @type {(credentials: string) => void}
   */
  learnFrom(credentials) {
    const { logins, fallbackCheck, owner } = this;
    const before = logins.current;
    this.askApp();
    if (logins.current !== before) return; // the token may be older than the name
    if (fallbackCheck) {
      // The check must see each token. But the next edge may know better, so only an open connection ends.
      const isAllowed = fallbackCheck.allows(credentials);
      if (!isAllowed && owner.isOpen && this.firstFrameArrived && !this.edgeNamesUsers) this.refuseAnotherUser();
      return;
    }
    // After a logout, a token cannot tell who wrote the earlier messages. An edge that names users knows better.
    if (logins.isOver || (this.edgeNamesUsers && logins.current.knownUser)) return;
    if (logins.learn(hintsOf(credentials))) this.reconnect();
    owner.identified();
  }

  /**
   * A connection keeps its user, so the next user needs another one.
   * @private
   * @returns {void}
   */
  reconnect() {
    this.owner.drop({ reason: "user changed" });
  }

  /**
   * refuseAnotherUser ends a connection that an edge without the check of the expected user has admitted.
   * @private
   * @returns {void}
   */
  refuseAnotherUser() {
    this.reconnect();
    this.admission.revoke({ losesLogin: false });
    this.handleRefusal(anotherUser);
  }

  /**
   * handleRefusal asks for a new token, and tells the application unless that token may be all that is needed.
   * @private
   * @type {(reason: string) => void}
   */
  handleRefusal(reason) {
    const { admission, authenticator } = this;
    const mayBeOutdated = authenticator && admission.hasAdmitted(this.credentials);
    admission.revoke({ losesLogin: reason === anotherUser });
    if (reason === anotherUser) authenticator?.forget();
    else authenticator?.renewBeforeNextUse();
    if (!mayBeOutdated) admission.refuse(reason, this.owner.report);
  }

  /**
   * loggedOutByBackend ends the connection, because the URL in getToken has refused to give a token.
   * @private
   * @type {(report: (error: unknown) => void) => void}
   */
  loggedOutByBackend(report) {
    const { admission, owner } = this;
    if (owner.connector.state === "closed") return;
    if (owner.connector.busy) owner.drop({ reason: loggedOut });
    else if (admission.refusal !== loggedOut) owner.connector.announce();
    admission.revoke({ losesLogin: true });
    admission.refuse(loggedOut, report);
  }
}
