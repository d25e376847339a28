/**
 * Login is the time from a connect of the application to its disconnect, or to a change of the user. It has what is
 * known about its user so far. Only Logins changes it. Other parts keep it with their data, and have it compared.
 * @typedef {Readonly<import("./hints.js").Hints & LoginFields>} Login
 *
 * @typedef {object} LoginFields
 * @property {string} [knownUser] The user as an edge has named it. It is empty for a guest, and absent until an edge
 *   has given a reliable name. The login of an expected user has it from the start.
 * @property {string} [appName] The user as the application has named it during this login.
 * @property {string} [lastAppName] The application's latest name. The next login inherits it, so that a name which
 *   has outlasted its user is not taken for news about the next one.
 * @property {boolean} [isGuest] The latest edge has named no user, if only because a token had expired.
 * @property {boolean} [isGreeted] A first frame has arrived, so waiting will not reveal more about the user.
 * @property {boolean} [wasOffline] An attempt to connect has failed without a refusal.
 * @property {boolean} [isFollowed] The application has disconnected, and has connected again. This is final.
 * @property {boolean} [isReplaced] Another user has followed without a disconnect. This is final.
 */

/** @typedef {"same" | "other" | "undecided"} Verdict */

/**
 * labelOf returns the name by which a user is recognized while no edge has named one. It is never a secret.
 * @type {(login: Login) => string | undefined}
 */
export const labelOf = (login) => login.appName ?? login.subject;

/**
 * isBlank reports whether nothing at all is known about the user of a login.
 * @type {(login: Login) => boolean}
 */
export const isBlank = (login) => (labelOf(login) ?? login.fingerprint ?? login.knownUser) === undefined;

/**
 * isNamed reports whether an edge, the application or a token has named the user of a login.
 * @type {(login: Login) => boolean}
 */
export const isNamed = (login) => Boolean(login.knownUser) || labelOf(login) !== undefined;

/**
 * The login of stored data that a guest without any name has written.
 * @type {Login}
 */
export const storedGuest = { knownUser: "", isGuest: true };

/** Logins has the current login, and compares earlier ones with it. With an expected user, there is only one login. */
export class Logins {
  constructor() {
    /** @type {Login} */
    this.current = {};
    /**
     * The option expectedUser, or null.
     * @type {string | null}
     */
    this.expected = null;
    /**
     * The argument of the connect that has begun the latest login, or null.
     * @type {string | null}
     */
    this.connectName = null;
    /** Whether the application has connected, and not disconnected since. */
    this.isActive = false;
    /** Whether a disconnect has ended the current login, so that the next connect begins another one. */
    this.isOver = false;
    /** @private */
    this.first = this.current;
    /**
     * The function of identify, or null.
     * @private
     * @type {(() => unknown) | null}
     */
    this.getUser = null;
  }

  /** @returns {boolean} */
  get isFirst() {
    return this.current === this.first;
  }

  /** @type {(user: string) => void} */
  expect(user) {
    this.expected = user;
    this.learn({ appName: user, knownUser: user });
  }

  /** @type {(getUser: () => unknown) => void} */
  useNames(getUser) {
    this.getUser = getUser;
  }

  /** @type {(name: string | null) => void} */
  nameNext(name) {
    if (!this.isActive) this.connectName = name;
  }

  /** @returns {void} */
  begin() {
    if (this.isOver) {
      Object.assign(this.current, { isFollowed: true });
      this.current = {};
    }
    this.isActive = true;
    this.isOver = false;
  }

  /** @returns {void} */
  end() {
    this.isOver ||= this.isActive && this.expected === null;
    this.isActive = false;
  }

  /**
   * newAppName returns the name that the application gives, or null if it is no news.
   * @returns {Login | null}
   */
  newAppName() {
    const name = this.connectName ?? (this.getUser && String(this.getUser() ?? ""));
    if (name === null || name === this.current.lastAppName || this.expected !== null) return null;
    return { appName: name, lastAppName: name };
  }

  /**
   * learn adds facts to the current login. If they contradict it, another login begins, and the result is true.
   * @type {(facts: Login) => boolean}
   */
  learn(facts) {
    const { current } = this;
    // Where an edge has named both users, the subjects of their tokens do not count.
    const subjectsDiffer = !(current.knownUser && facts.knownUser) && differ(current.subject, facts.subject);
    const namesDiffer = differ(current.knownUser, facts.knownUser) || differ(labelOf(current), facts.appName);
    if (subjectsDiffer || namesDiffer) this.replace();
    Object.assign(this.current, facts);
    return subjectsDiffer || namesDiffer;
  }

  /**
   * replace begins the login of another user.
   * @returns {void}
   */
  replace() {
    Object.assign(this.current, { isReplaced: true });
    this.current = { lastAppName: this.current.lastAppName };
  }

  /**
   * compare says whether a login has the current user. Each return is one row of the second table in README.md,
   * which gives its reason.
   * @type {(login: Login) => Verdict}
   */
  compare(login) {
    const { current } = this;
    if (login === current) return "same";
    if (login === storedGuest && !current.isGreeted) return "undecided";
    if (login === storedGuest) return current.isGuest && !current.knownUser && !labelOf(current) ? "same" : "other";
    if (login.isReplaced) return "other";
    if (differ(login.appName, current.appName)) return "other";
    const bothAreKnown = login.knownUser !== undefined && current.knownUser !== undefined;
    if (bothAreKnown && (login.knownUser || current.knownUser)) {
      return login.knownUser === current.knownUser ? "same" : "other";
    }
    if (isBlank(current)) return "undecided";
    if (seemSame(login, current)) return "same";
    if (login.knownUser && !current.isGreeted) return "undecided";
    return "other";
  }

  /**
   * mayShow reports whether the application may see an unsent message of a login. While no edge is reachable, stored
   * messages without a label count as the user's, because a page that starts offline could otherwise never show them.
   * @type {(login: Login) => boolean}
   */
  mayShow(login) {
    if (this.isOver) return false; // a disconnect may have been a logout
    const { current } = this;
    const verdict = this.compare(login);
    if (verdict !== "undecided") return verdict === "same";
    const onlyEdgeCanTell = Boolean(login.knownUser) || login === storedGuest;
    const hasHints = (labelOf(login) ?? login.fingerprint ?? labelOf(current)) !== undefined;
    return onlyEdgeCanTell && !hasHints && Boolean(current.wasOffline);
  }
}

/**
 * differ is false unless both values are known.
 * @type {(a?: string, b?: string) => boolean}
 */
const differ = (a, b) => a !== undefined && b !== undefined && a !== b;

/**
 * seemSame compares the subjects of two logins, or else their labels, or else their credentials.
 * @type {(a: Login, b: Login) => boolean}
 */
function seemSame(a, b) {
  if (a.subject !== undefined && b.subject !== undefined) return a.subject === b.subject;
  return labelOf(a) === labelOf(b) && (labelOf(a) !== undefined || a.fingerprint === b.fingerprint);
}
