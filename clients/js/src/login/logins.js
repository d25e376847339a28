/**
 * A Login is the time from a connect of the application to its disconnect, or to a change of the user. The object has
 * the facts that are known about its user so far. Only Logins changes it. Other folders keep it with their data, and
 * ask later whether it has the current user.
 * @typedef {Readonly<Facts>} Login
 * @typedef {import("./hints.js").Hints & LoginFields} Facts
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

/**
 * A message is sent after the verdict "same", fails after "other", and waits after "undecided".
 * @typedef {"same" | "other" | "undecided"} Verdict
 */

/**
 * labelOf returns the name by which a user is recognized while no edge has named one: the application's name, or else
 * the subject of the token. It is never a secret, so a store may have it.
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

/**
 * Logins has the current login, and decides whether an earlier one has the same user. The current login is
 *
 *   not begun   until the first connect, which continues it. So it can have messages already.
 *   active      from a connect to the next disconnect. If a fact shows another user, a new login replaces it at once.
 *   over        after a disconnect. The next connect begins a new login, because anybody may come next.
 *
 * With an expected user, a login is never over, because the edge refuses everybody else. A login that is no longer
 * the current one never changes again.
 */
export class Logins {
  constructor() {
    /** @type {Facts} */
    this.current = {};
    /**
     * The option expectedUser, or null.
     * @type {string | null}
     */
    this.expected = null;
    /**
     * The name of the user that the application has passed to the connect that began the latest login, or null.
     * @type {string | null}
     */
    this.connectName = null;

    /** Whether the application has connected, and not disconnected since. */
    this.isActive = false;
    /** Whether a disconnect has ended the current login, so that the next connect begins another one. */
    this.isOver = false;
    /** The first login of this page. */
    this.first = this.current;

    /**
     * The function with which the application names its user, or null.
     * @type {(() => unknown) | null}
     */
    this.getUser = null;
  }

  /** @returns {void} */
  begin() {
    if (this.isOver) {
      this.current.isFollowed = true;
      this.current = {};
    }
    this.isActive = true;
    this.isOver = false;
  }

  /** @returns {void} */
  end() {
    if (this.isActive && this.expected === null) this.isOver = true;
    this.isActive = false;
  }

  /**
   * learn adds facts to the current login. If they contradict it, another login begins, and the result is true.
   * @type {(facts: Login) => boolean}
   */
  learn(facts) {
    const isOtherUser = contradicts(facts, this.current);
    if (isOtherUser) this.replace();

    Object.assign(this.current, facts);
    return isOtherUser;
  }

  /**
   * replace begins the login of another user.
   * @returns {void}
   */
  replace() {
    this.current.isReplaced = true;
    this.current = { lastAppName: this.current.lastAppName };
  }

  /**
   * compare decides whether a login has the current user. The first rule that applies gives the verdict.
   * @type {(login: Login) => Verdict}
   */
  compare(login) {
    const { current } = this;

    // A change of the user always begins another login.
    if (login === current) return "same";

    if (login === storedGuest) {
      // A cookie can name a user of whom the page knows nothing, so only the first frame can show a guest.
      if (!current.isGreeted) return "undecided";

      // What a guest has written must not appear under an account.
      const isNamelessGuest = current.isGuest && !current.knownUser && !labelOf(current);
      return isNamelessGuest ? "same" : "other";
    }

    // Another user has replaced this login, and nothing that is learned later undoes that.
    if (login.isReplaced) return "other";

    // The application may tell apart accounts that have one name on the server.
    if (differ(login.appName, current.appName)) return "other";

    // An edge sees the cookie and the connect handler's result, so its names overrule any token. But all guests have
    // the same empty name, which proves nothing.
    const edgeNamedBoth = login.knownUser !== undefined && current.knownUser !== undefined;
    const bothAreGuests = !login.knownUser && !current.knownUser;
    if (edgeNamedBoth && !bothAreGuests) return login.knownUser === current.knownUser ? "same" : "other";

    // Nothing is known about the current user yet, but a token or a first frame will follow.
    if (isBlank(current)) return "undecided";

    // Hints are the best evidence while no edge has named both users.
    if (seemSame(login, current)) return "same";

    // Different tokens can belong to one user. An edge has named the earlier user, so the first frame will decide.
    if (login.knownUser && !current.isGreeted) return "undecided";

    // Failing a message, which the application learns of, does less harm than sending it as somebody else.
    return "other";
  }
}

/**
 * differ reports whether two values are both known, and are not equal.
 * @type {(a?: string, b?: string) => boolean}
 */
const differ = (a, b) => a !== undefined && b !== undefined && a !== b;

/**
 * contradicts reports whether new facts belong to another user than that of a login.
 * @type {(facts: Login, login: Login) => boolean}
 */
function contradicts(facts, login) {
  if (differ(login.knownUser, facts.knownUser) || differ(labelOf(login), facts.appName)) return true;

  // Where an edge has named the same user twice, the subjects of the tokens do not count.
  const edgeNamedBoth = login.knownUser && facts.knownUser;
  return !edgeNamedBoth && differ(login.subject, facts.subject);
}

/**
 * seemSame compares the subjects of two logins, or else their labels, or else their credentials.
 * @type {(a: Login, b: Login) => boolean}
 */
function seemSame(a, b) {
  if (a.subject !== undefined && b.subject !== undefined) return a.subject === b.subject;
  if (labelOf(a) !== labelOf(b)) return false;
  return labelOf(a) !== undefined || a.fingerprint === b.fingerprint;
}
