import { Archive } from "./archive.js";
import { fromBase64 } from "./base64.js";
import { callListener, guarded, within } from "./callback.js";
import { labelOf } from "./guess.js";
import { Item } from "./item.js";
import { isBlank } from "./login.js";
import { SendError, checkedMessage, outgoing } from "./message.js";
import { UnsentTopics, prefixOfUser } from "./unsent-topics.js";

/** @import { Slot, StoredMessage } from "./archive.js" */
/** @import { Login } from "./login.js" */
/** @import { Outgoing } from "./message.js" */

/**
 * @typedef {string | null | false} StoredUser data with null belongs to the next user, and data with false to none
 * @typedef {{ user: StoredUser, known?: string }} Author the label of a login, and the user that the edge has named
 * @typedef {Author & { cursor: string | null, connections: string[] }} StoredCursor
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
    const { expected } = this.logins;
    const ownPrefix = expected === null ? prefix : prefixOfUser(prefix, expected);
    /** @type {(start: string) => (name: string) => Item} */
    const itemsAt = (start) => (name) => new Item(store, `${start}:${name}:${owner.wire.topic}`, report);
    /** @type {Archive} */
    this.archive = new Archive(this, itemsAt(ownPrefix)); // it gets the new messages
    // A client with an expected user also reads the keys that all users of earlier clients have shared.
    /** @type {Archive[]} */
    this.archives = expected === null ? [this.archive] : [new Archive(this, itemsAt(prefix)), this.archive];
    this.cursorItems = cursor ? [...new Set([ownPrefix, prefix])].map((start) => itemsAt(start)("cursor")) : [];
    this.userItem = expected === null ? new Item(store, `${prefix}:user`, report) : null;
    this.unsent = expected === null ? null : new UnsentTopics(store, ownPrefix, report);
    this.sharedCursor = /** @type {Item | null} */ (null); // it has the user's cursor until the first write
    this.seen = /** @type {Set<string> | null} */ (null); // during a reload, the keys of this client's messages
    this.ready = false; // the items were read
    this.discarded = false; // the messages that are being read are not wanted
    this.lastUser = /** @type {StoredUser} */ (null); // stands in until the user is known, as after a start without a network
    this.replaced = /** @type {Login | null} */ (null); // another tab has given the store a later user than this one
    this.cursor = /** @type {StoredCursor | null} */ (null);
    this.cursorUsed = false;
    this.loading = this.load();
    for (const message of owner.outbox.queue) this.archive.add(message);
  }

  /** @returns {boolean} whether the channel must stay open for the messages that are being read */
  get mayAdd() {
    return this.unsent !== null && !this.ready;
  }

  /** @returns {Promise<void>} */
  async load() {
    const { archives, cursorItems, logins, userItem } = this;
    const login = logins.current;
    const wasLast = userItem && login.stores?.get(userItem.key) === userItem.store;
    const reads = /** @type {const} */ ([userItem?.load(), loadAll(archives), loadAll(cursorItems)]);
    const [user, lists = [], cursors = []] = (await this.inTime(Promise.all(reads))) ?? [];
    this.lastUser = typeof user === "string" || user === null ? user : false;
    if (wasLast && login === logins.current && typeof user === "string" && user !== labelOf(login)) this.replaced = login;
    this.cursor = cursors.filter(isStoredCursor).find((stored) => this.mayTake(stored)) ?? null;
    if (this.cursor === cursors[1]) this.sharedCursor = cursorItems[1];
    this.adopt(archives.flatMap((archive, i) => (lists[i] ?? []).flatMap((stored) => {
      const isOwn = this.mayTake(stored) && (!this.replaced || stored.user !== user);
      return isOwn ? this.restore(archive, stored) : [];
    })));
    if (lists[0]?.some((stored) => stored.known === undefined && !this.mayTake(stored))) {
      const text = `"${this.owner.wire.topic}" has stored messages that may be another user's, so they are not sent`;
      this.report(new Error(text));
    }
  }

  /** @returns {Promise<void>} adds the messages that other tabs have stored since the latest read */
  async reload() {
    const { archive, owner } = this;
    if (!this.ready) return;
    const seen = new Set([...owner.outbox.queue, ...archive.changes].map(({ key }) => key));
    [this.ready, this.discarded, this.seen] = [false, false, seen];
    const all = (await this.inTime(archive.load())) ?? [];
    this.adopt(all.flatMap((stored) => (seen.has(stored.key) ? [] : this.restore(archive, stored))));
  }

  /** @type {<T>(read: Promise<T>) => Promise<T | void>} Messages that come too late stay in the store. */
  inTime(read) {
    return within(this.owner.connection.wire.timing.timeout, "persist: the store", read).catch(this.report);
  }

  /** @type {(messages: Outgoing[]) => void} */
  adopt(messages) {
    const { owner } = this;
    if (owner.ended) return;
    owner.outbox.prepend(messages);
    [this.ready, this.seen] = [true, null];
    if (this.unsent) this.save();
    owner.restored();
  }

  /** @type {(archive: Archive, stored: StoredMessage & Slot) => Outgoing[]} */
  restore(archive, { page, user, known, key, event, payload, bytes }) {
    const slot = { page, key, user, known };
    const content = !this.discarded && guarded(this.report, () => checkedMessage(event, key, bytes === undefined ? payload : fromBase64(bytes)));
    if (!content) {
      archive.erase(slot);
      return [];
    }
    const message = outgoing(content, this.loginOf(slot));
    archive.slots.set(message, slot);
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
    this.save();
  }

  /** @returns {void} */
  save() {
    for (const archive of this.archives) archive.save();
  }

  /** @type {(message: Outgoing) => void} */
  add(message) {
    this.seen?.add(message.key);
    this.archive.add(message);
  }

  /** @type {(message: Outgoing, replied: boolean) => void} */
  remove(message, replied) {
    for (const archive of this.archives) archive.remove(message, replied);
    if (this.unsent && this.owner.outbox.queue.size === 0) this.archive.save();
  }

  /** @returns {void} leaves the messages in the store */
  close() {
    for (const archive of this.archives) archive.close();
  }

  /** @type {(writer: Archive) => Promise<void>} keeps the topic in the user's list while it has stored messages */
  async listTopic(writer) {
    const { archive, owner: { wire }, unsent } = this;
    if (!unsent || writer !== archive || !this.hasMessages) return;
    await unsent.set(wire.topic, guarded(this.report, () => wire.params()) ?? {});
  }

  /** @type {(writer: Archive) => Promise<void>} */
  async unlistTopic(writer) {
    const { archive, owner: { wire }, unsent } = this;
    if (!unsent || writer !== archive || this.hasMessages || !this.ready) return;
    if ((await unsent.read()).has(wire.topic)) await archive.ifEmpty(() => unsent.set(wire.topic, null));
  }

  /** @returns {boolean} whether messages of this channel are in the store, or on their way to it */
  get hasMessages() {
    return this.archives.some(({ added, refused, slots }) => added.size + refused.size + slots.size > 0);
  }

  /** @type {(stored: Author) => boolean} A client with an expected user touches only what is that user's. */
  mayTake({ user, known }) {
    const { expected, name } = this.logins;
    if (expected === null) return true;
    return known === undefined ? user === expected || (name !== null && user === name) : known === expected;
  }

  /** @type {(stored: Author) => Login} */
  loginOf({ user, known }) {
    if (this.unsent || (known === undefined && typeof user !== "string" && user !== false)) return this.logins.current;
    return user === false ? nobody : { name: user ?? undefined, known };
  }

  /** @type {(login: Login) => Author} */
  authorOf(login) {
    const { current, first } = this.logins;
    if (!isBlank(login)) return { user: labelOf(login) ?? null, known: login.known || undefined };
    // A disconnect may have been a logout.
    return { user: login !== nobody && current === first ? this.lastUser : false };
  }

  /** @returns {void} */
  identified() {
    if (!this.ready || !this.userItem) return;
    if (this.logins.current !== this.replaced) this.saveUser(this.logins.current, this.userItem);
    this.archive.relabel();
  }

  /** @type {(login: Login, userItem: Item) => void} */
  saveUser(login, userItem) {
    const { key, store } = userItem;
    const { user } = this.authorOf(login);
    if (user !== this.lastUser) userItem.save(user);
    this.lastUser = user;
    if (labelOf(login) === undefined || login.stores?.has(key)) return;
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
    if (!this.ready || (stored && !connection.isOpen)) return false;
    const verdict = stored && this.logins.compare(this.loginOf(stored));
    if (verdict === "undecided") {
      connection.probe(); // the first frame decides, and an older edge sends none by itself
      return false;
    }
    this.cursorUsed = true;
    if (!stored || !cursor || verdict !== "same") return true;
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
    if (this.cursorItems.length === 0 || !cursor || positions.length === 0) return;
    const next = { ...this.authorOf(login), cursor: cursor.earliest(positions), connections: cursor.connections };
    const hasHistory = next.cursor !== null || next.connections.length > 0;
    if (hasHistory ? next.cursor === this.cursor?.cursor && next.connections === this.cursor.connections : !this.cursor) return;
    this.cursor = hasHistory ? next : null;
    this.cursorItems[0].save(this.cursor);
    this.sharedCursor?.save(null);
    this.sharedCursor = null;
  }
}

/** @type {<T>(sources: { load(): Promise<T> }[]) => Promise<T[]>} */
const loadAll = (sources) => Promise.all(sources.map((source) => source.load()));

/** @type {(value: unknown) => value is StoredCursor} */
function isStoredCursor(value) {
  const { cursor, connections } = Object(value);
  return (cursor === null || typeof cursor === "string") && Array.isArray(connections);
}
