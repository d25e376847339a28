export const anotherUser = "another user";
export const loggedOut = "logged out";

/** Admission remembers whether the latest connection was admitted or refused, and reports each new reason once. */
export class Admission {
  constructor() {
    /**
     * The reason for which the latest attempt was refused. It is null while the client is merely offline.
     * @type {string | null}
     */
    this.refusal = null;
    /**
     * Whether another user or a logout was found since the latest admitted connection. Unlike the refusal, this
     * outlasts an outage and a disconnect, because the cookies do.
     */
    this.hasLostLogin = false;
    /** The credentials of the latest admitted connection, or an empty string after a refusal. */
    this.admitted = "";
    /**
     * The latest reason that the application has received since that connection.
     * @private
     * @type {string | null}
     */
    this.reported = null;
  }

  /** @type {(credentials: string) => void} */
  admit(credentials) {
    this.reset();
    this.admitted = credentials;
    this.hasLostLogin = false;
  }

  /**
   * revoke forgets the admitted credentials.
   * @returns {void}
   */
  revoke() {
    this.admitted = "";
  }

  /**
   * loseLogin notes that the page's cookie is another user's or nobody's.
   * @returns {void}
   */
  loseLogin() {
    this.revoke();
    this.hasLostLogin = true;
  }

  /**
   * refuse sets the refusal, and reports it unless the application has received that reason last.
   * @type {(reason: string, report: (error: unknown) => void) => void}
   */
  refuse(reason, report) {
    this.refusal = reason;
    if (reason === this.reported) return;
    this.reported = reason;
    report(Object.assign(new Error(`the connection was refused: ${reason}`), { name: "RefusedError", reason }));
  }

  /**
   * reset also lets the same reason be reported again.
   * @returns {void}
   */
  reset() {
    this.refusal = null;
    this.reported = null;
  }
}
