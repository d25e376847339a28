import { Archive } from "./archive.js";
import { fromBase64 } from "./base64.js";
import { callListener, guarded, within } from "./callback.js";
import { Item } from "./item.js";
import { SendError, checkedMessage, outgoing } from "./message.js";

/** @import { Slot, StoredMessage } from "./archive.js" */
/** @import { Login } from "./login.js" */
/** @import { Outgoing } from "./message.js" */

/**
 * @typedef {string | null | false} StoredUser data with null belongs to the next user, and data with false to none
 * @typedef {{ user: StoredUser, cursor: string | null, connections: string[] }} StoredCursor
 *
 * @typedef {object} StoreOptions
 * @property {(error: unknown) => void} report
 * @property {string} [prefix]
 * @property {boolean} [cursor]
 * @property {(message: import("../index.js").RestoredMessage) => void} [onOrphan] gets each failed message of nobody, without its payload
 */

/** @type {Login} of stored data whose user nobody can tell; it stays unknown */
const nobody = {};

/** ChannelStore gives a channel the unsent messages and the cursor of an earlier page, and decides whose they are. */
export class ChannelStore {
  /**
   * @param {import("./channel.js").ChannelState} owner
   * @param {import("../index.js").Store} store
   * @param {StoreOptions} options
   */
  constructor(owner, store, { report, prefix = "skein", cursor = true, onOrphan }) {
    this.owner = owner;
    this.logins = owner.connection.logins;
    this.report = report;
    this.onOrphan = onOrphan;
    /** @type {(name: string) => Item} */
    this.item = (name) => new Item(store, `${prefix}:${name}:${owner.wire.topic}`, report);
    this.userItem = new Item(store, `${prefix}:user`, report);
    this.cursorItem = cursor ? this.item("cursor") : null;
    /** @type {Archive} */
    this.archive = new Archive(this);
    this.ready = false; // the items were read
    this.discarded = false; // the messages that are being read are not wanted
    this.lastUser = /** @type {StoredUser} */ (null); // stands in until the user is known, as after a start without a network
    this.replaced = /** @type {Login | null} */ (null); // another tab has given the store a later user than this one
    this.cursor = /** @type {StoredCursor | null} */ (null);
    this.cursorUsed = false;
    this.loading = this.load();
    for (const message of owner.outbox.queue) this.archive.add(message);
  }

  /** @returns {Promise<void>} */
  async load() {
    const { owner, archive, userItem } = this;
    const login = this.logins.current;
    const wasLast = login.stores?.get(userItem.key) === userItem.store;
    const items = Promise.all([userItem.load(), archive.load(), this.cursorItem?.load()]);
    // Messages that come too late stay in the store, like those of another tab.
    const [user, all = [], cursor] = (await within(owner.connection.wire.timing.timeout, "persist: the store", items).catch(this.report)) ?? [];
    this.lastUser = typeof user === "string" || user === null ? user : false;
    this.cursor = isStoredCursor(cursor) ? cursor : null;
    if (wasLast && login === this.logins.current && typeof user === "string" && user !== login.user) this.replaced = login;
    const messages = all.filter((stored) => !this.replaced || stored.user !== user);
    if (this.discarded) messages.splice(0).forEach((slot) => archive.erase(slot));
    if (owner.ended) return;
    owner.outbox.prepend(messages.flatMap((stored) => this.restore(stored)));
    this.ready = true;
    owner.restored();
  }

  /** @type {(stored: StoredMessage & Slot) => Outgoing[]} */
  restore({ page, user, key, event, payload, bytes }) {
    const slot = { page, key, user };
    const content = guarded(this.report, () => checkedMessage(event, key, bytes === undefined ? payload : fromBase64(bytes)));
    if (!content) {
      this.archive.erase(slot);
      return [];
    }
    const message = outgoing(content, this.loginOf(user));
    this.archive.slots.set(message, slot);
    message.reply.promise.catch((error) => message.announced || this.failedUnseen(message, error));
    return [message];
  }

  /** @type {(message: Outgoing, error: SendError) => void} reports the end of a stored message for which nobody waits */
  failedUnseen({ login, event, key, reply }, error) {
    const { onOrphan, report } = this;
    if (login === nobody && onOrphan) callListener(report, () => onOrphan({ event, key, payload: {}, reply: reply.promise }));
    else if (error.reason === "user changed") report(new SendError(null, error.reason));
    else if (!this.archive.closed) report(error);
  }

  /** @returns {void} also removes the messages that have yet to be read */
  discard() {
    this.discarded = true;
    this.archive.save();
  }

  /** @type {(user: StoredUser) => Login} */
  loginOf(user) {
    if (user === false) return nobody;
    return typeof user === "string" ? { user, named: true } : this.logins.current;
  }

  /** @type {(login: Login) => StoredUser} never returns credentials */
  nameOf(login) {
    const { current, first } = this.logins;
    if (login.user !== undefined) return login.named ? login.user : null;
    // A disconnect may have been a logout.
    return login !== nobody && current === first ? this.lastUser : false;
  }

  /** @returns {void} */
  identified() {
    if (!this.ready) return;
    if (this.logins.current !== this.replaced) this.saveUser(this.logins.current);
    this.archive.relabel();
  }

  /** @type {(login: Login) => void} */
  saveUser(login) {
    const { userItem } = this;
    const { key, store } = userItem;
    const user = this.nameOf(login);
    if (user !== this.lastUser) userItem.save(user);
    this.lastUser = user;
    if (!login.named || login.stores?.has(key)) return;
    // The write can fail, so only a read shows that the store has the user.
    void userItem.load().then((last) => last === user && (login.stores ??= new Map()).set(key, store));
  }

  /** @returns {void} lets the next join begin at the stored cursor again */
  rewind() {
    this.cursorUsed = false;
  }

  /** @returns {boolean} whether the channel can join, after its first reader has got the stored cursor */
  restoreCursor() {
    const { connection, cursor, readers: [reader] } = this.owner;
    const stored = !this.cursorUsed && reader?.stored ? this.cursor : null;
    // The cursor belongs to a user, who is known once the connection is open.
    if (!this.ready || (stored && !connection.isOpen)) return false;
    this.cursorUsed = true;
    if (!stored || !cursor || this.logins.compare(this.loginOf(stored.user)) !== "same") return true;
    this.owner.login = this.logins.current;
    if (cursor.connections.length === 0) cursor.connections = stored.connections;
    if (!reader.started) {
      cursor.position = stored.cursor;
      reader.continueAt(stored.cursor);
    }
    return true;
  }

  /** @returns {void} writes the cursor of the slowest reader in a later microtask, so after the listeners of phoenix.js */
  saveCursor() {
    const { cursor, login, readers } = this.owner;
    const positions = [...readers].filter(({ stored, placed, listens }) => stored && placed && listens()).map((reader) => reader.cursor);
    if (!this.cursorItem || !cursor || positions.length === 0) return;
    const next = { user: this.nameOf(login), cursor: cursor.earliest(positions), connections: cursor.connections };
    if (next.cursor === this.cursor?.cursor && next.connections === this.cursor.connections) return;
    this.cursor = next;
    this.cursorItem.save(next);
  }
}

/** @type {(value: unknown) => value is StoredCursor} */
function isStoredCursor(value) {
  const { cursor, connections } = Object(value);
  return (cursor === null || typeof cursor === "string") && Array.isArray(connections);
}
