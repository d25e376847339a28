// What has happened in which order, and who may therefore see or write what. It knows nothing about Skein.

/**
 * @typedef {{user: string, device: number, ended: number}} Login
 * @typedef {{at: number, inRoom: boolean, sender?: {user: string, device: number}}} Write
 */

/** Ledger gives every write a text of its own, so that a text shows when it was written. */
export class Ledger {
  /** @type {Login[]} */
  logins = [];
  /** @type {Map<string, number>} */
  removals = new Map();
  /** @type {Map<string, Write>} */
  #writes = new Map();
  #clock = 0;

  /** @type {() => number} */
  now() {
    return ++this.#clock;
  }

  /** @type {(write?: Partial<Write>) => string} */
  text(write) {
    const text = `item ${this.#writes.size + 1}.`;
    this.#writes.set(text, { at: this.now(), inRoom: false, ...write });
    return text;
  }

  /** @type {(user: string, device: number) => Login | undefined} */
  latestLogin(user, device) {
    return this.logins.findLast((login) => login.user === user && login.device === device);
  }

  /** @type {(content: string, login: Login) => string[]} returns the texts that are too new for a login */
  forbidden(content, login) {
    return this.#find(content).filter(([, write]) => this.#isLate(write, login)).map(([text]) => text);
  }

  /** @type {(row: string) => boolean} whether a page has written a row too late, or under another name */
  isForged(row) {
    return this.#find(row).some(([, write]) => {
      const { sender } = write;
      if (!sender) return false;
      return !row.startsWith(sender.user) || this.#isLate(write, this.latestLogin(sender.user, sender.device));
    });
  }

  /** @type {(write: Write, login: Login) => boolean} */
  #isLate({ at, inRoom }, { user, ended }) {
    return at > ended || (inRoom && at > (this.removals.get(user) ?? Infinity));
  }

  /** @type {(content: string) => [string, Write][]} */
  #find(content) {
    return (content.match(/item \d+\./g) ?? []).map((text) => [text, this.#writes.get(text)]);
  }
}
