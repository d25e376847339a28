import { Archive } from "./stored-messages.js";
import { fromBase64, toBase64 } from "../base/base64.js";
import { callListener, guarded, within } from "../base/callback.js";
import { labelOf } from "../login/hints.js";
import { Item } from "./item.js";
import { isBlank, storedGuest } from "../login/logins.js";
import { SendError, checkedMessage, outgoing } from "../channel/message.js";
import { OldPages } from "./old-pages.js";
import { Tabs } from "./tabs.js";

/** @import { Login } from "../login/logins.js" */
/** @import { Outgoing } from "../channel/message.js" */

/**
 * @typedef {string | null | false} StoredUser data with null belongs to the next user, and data with false to none
 * @typedef {{ user: StoredUser, known?: string }} Author the label of a login, and the user that the edge has named
 * @typedef {Author & { cursor: string | null, connections: string[] }} StoredCursor
 * @typedef {{ key: string, event: string, payload?: unknown, bytes?: string, params?: object }} StoredContent
 * @typedef {Author & StoredContent & { time: number }} StoredMessage
 *
 * @typedef {object} Slot the place of a message in the store
 * @property {string} id
 * @property {StoredMessage} stored
 * @property {(next: StoredMessage | null, replied?: boolean) => void} change null removes the message
 *
 * @typedef {object} StoreOptions
 * @property {(error: unknown) => void} report
 * @property {string} [prefix]
 * @property {boolean} [cursor]
 * @property {(message: import("../../index.js").RestoredMessage) => void} [onOrphan] gets each failed message of nobody, without its payload
 */

/** @type {Login} of stored data whose user nobody can tell; it stays unknown */
const nobody = {};

/** @type {(prefix: string, user: string) => string} returns the beginning of the keys that only this user has */
export const prefixOfUser = (prefix, user) => `${prefix}:@${encodeURIComponent(user)}`;

/** ChannelStore gives a channel the unsent messages and the cursor of an earlier page, and decides whose they are. */
export class ChannelStore {
  /**
   * @param {import("../channel/channel.js").ChannelState} owner
   * @param {import("../../index.js").Store} store
   * @param {StoreOptions} options
   */
  constructor(owner, store, { report, prefix = "skein", cursor = true, onOrphan }) {
    this.owner = owner;
    this.logins = owner.connection.logins;
    this.report = report;
    this.onOrphan = onOrphan;
    const { expected } = this.logins;
    const { topic } = owner.wire;
    // A client with an expected user also reads the keys that all users of other clients share.
    const prefixes = expected === null ? [prefix] : [prefixOfUser(prefix, expected), prefix];
    this.listing = owner.connection.listingOf(store, report);
    this.archives = prefixes.map((start, i) => {
      return new Archive(store, start, topic, report, i === 0 ? expected : null, this.listing);
    });
    this.sources = [...prefixes.map((start) => new OldPages(store, start, topic, this)).reverse(), ...this.archives];
    this.tabs = new Tabs(`${prefix}:${topic}`, report, (ending) => this.endedElsewhere(ending));
    this.cursorItems = cursor ? prefixes.map((start) => new Item(store, `${start}:cursor:${topic}`, report)) : [];
    this.userItem = expected === null ? new Item(store, `${prefix}:user`, report) : null;
    this.sharedCursor = /** @type {Item | null} */ (null); // it has the user's cursor until the first write
    this.slots = /** @type {Map<Outgoing, Slot>} */ (new Map());
    this.seen = /** @type {Set<string>} */ (new Set()); // the ids of the slots that the latest read has found
    this.time = 0; // of the latest message; it never goes back
    this.ready = false; // the first read has ended
    this.reading = /** @type {Promise<void> | null} */ (null);
    this.holds = 0; // the tasks for which the queue waits, because they can find earlier or cancelled messages
    this.closed = false; // messages stay in the store, although they leave the queue
    this.discarded = false; // the messages that are being read are not wanted
    this.discardTime = -Infinity; // nor are those from before this time that only a listing finds
    this.lastUser = /** @type {StoredUser} */ (false); // stands in until the user is known, as after a start without a network
    this.replaced = /** @type {Login | null} */ (null); // another tab has given the store a later user than this one
    this.laterUser = /** @type {string | undefined} */ (undefined); // whose messages then stay untouched
    this.cursor = /** @type {StoredCursor | null} */ (null);
    this.cursorUsed = false;
    this.loading = this.read(() => this.load());
    void this.hold(this.search());
    for (const message of owner.outbox.queue) this.add(message);
  }

  /** @returns {boolean} whether the channel must stay open for the messages that are being read */
  get mayAdd() {
    return !this.userItem && this.holds > 0 && (this.reading !== null || !this.listing.hurry);
  }

  /** @returns {boolean} whether further messages would neither be sent nor discarded */
  get isOver() {
    return this.owner.ended && this.discardTime < 0;
  }

  /** @returns {Promise<void>} */
  async load() {
    const { cursorItems, logins, sources, userItem } = this;
    const login = logins.current;
    const wasLast = userItem && login.stores?.get(userItem.key) === userItem.store;
    const reads = /** @type {const} */ ([userItem?.load(), loadAll(sources), loadAll(cursorItems)]);
    const [user, lists, cursors = []] = (await this.inTime(Promise.all(reads))) ?? [];
    const found = lists?.flat() ?? [];
    this.lastUser = typeof user === "string" || user === null ? user : false;
    if (wasLast && login === logins.current && typeof user === "string" && user !== labelOf(login)) {
      [this.replaced, this.laterUser] = [login, user];
    }
    this.cursor ??= cursors.filter(isStoredCursor).find((stored) => this.mayTake(stored)) ?? null;
    if (this.cursor === cursors[1]) this.sharedCursor = cursorItems[1];
    // The messages that were added meanwhile follow the stored ones, even if the clock has been set back.
    const next = timeAfter(found);
    for (const [message, slot] of this.slots) this.correct(message, slot, next);
    this.time = Math.max(this.time, next);
    this.ready = true;
    this.adopt(found);
  }

  /** @returns {void} follows what other tabs have done to the store since the latest read */
  reload() {
    if (!this.reading) void this.read(async () => this.adopt((await this.inTime(loadAll(this.sources)))?.flat()));
    void this.hold(this.search());
  }

  /** @returns {Promise<void>} looks for messages that the index lacks. With a slow listing, it resolves earlier. */
  async search() {
    await this.reading;
    if (this.isOver) return;
    const { listing } = this;
    const listed = listing.update().then(() => void this.hold(this.readListed()));
    if (this.slots.size > 0 || this.discardTime >= 0) listing.hurry?.();
    await (listing.ended ? Promise.race([listed, listing.overdue]) : listed);
  }

  /** @returns {Promise<void>} */
  async readListed() {
    if (this.isOver) return;
    const listed = this.listing.take((key) => this.archives.some((archive) => archive.isOfOthers(key)));
    while (this.reading) await this.reading;
    if (listed.every((key) => this.seen.has(key))) return;
    await this.read(async () => {
      const found = (await this.inTime(Promise.all(this.sources.map((source) => source.load(listed)))))?.flat();
      const next = timeAfter(found ?? []);
      // The messages of this page follow them. Other tabs may be reading those, so their stored times stay.
      for (const slot of this.slots.values()) {
        if (!this.seen.has(slot.id)) slot.stored = { ...slot.stored, time: Math.max(slot.stored.time, next) };
      }
      this.time = Math.max(this.time, next);
      if (this.isOver) this.listing.keys.push(...listed); // for the next channel of the topic
      this.adopt(found, this.discardTime);
    });
  }

  /** @type {(task: () => Promise<void>) => Promise<void>} */
  read(task) {
    this.discarded = false;
    const reading = task().finally(() => (this.reading = null));
    this.reading = reading;
    this.listing.follow(reading);
    void this.hold(reading);
    return reading;
  }

  /** @type {(task: Promise<void>) => Promise<void>} */
  async hold(task) {
    this.holds++;
    await task.catch(this.report);
    this.holds--;
    if (!this.owner.ended) this.owner.restored();
  }

  /** @type {<T>(read: Promise<T>) => Promise<T | void>} waits while reads succeed. Later messages stay in the store. */
  async inTime(read) {
    const progress = () => this.archives.reduce((sum, { reads }) => sum + reads, 0);
    for (;;) {
      const before = progress();
      try {
        return await within(this.owner.connection.wire.timing.timeout, "persist: the store", read);
      } catch (error) {
        if (progress() === before) return this.report(error);
      }
    }
  }

  /** @type {(found?: Slot[], discardTime?: number) => void} removes the new messages up to that time instead */
  adopt(found, discardTime = -Infinity) {
    const { owner, seen, slots } = this;
    const news = (found ?? []).filter(({ id, stored }) => !seen.has(id) && !this.isOfLaterUser(stored));
    const own = news.filter(({ stored }) => this.mayTake(stored));
    /** @type {(slot: Slot) => boolean} */
    const isWanted = ({ stored }) => !this.discarded && stored.time > discardTime;
    for (const slot of own) if (!isWanted(slot)) slot.change(null);
    if (owner.ended) return this.tidy();
    if (found) this.seen = new Set(found.map(({ id }) => id));
    for (const [message, { id }] of slots) {
      // Another tab has sent or cancelled it. If the app waits for its reply, only a duplicate can get that.
      if (seen.has(id) && !this.seen.has(id) && !message.announced) owner.outbox.remove(message, { replied: true });
    }
    const messages = own.filter(isWanted).flatMap((slot) => this.restore(slot));
    owner.outbox.merge(messages, (message) => slots.get(message)?.stored.time ?? 0);
    if (slots.size === 0) this.tidy();
    if (news.some(({ stored }) => stored.known === undefined && !this.mayTake(stored))) {
      const text = `"${owner.wire.topic}" has stored messages that may be another user's, so they are not sent`;
      this.report(new Error(text));
    }
  }

  /** @type {(slot: Slot) => Outgoing[]} */
  restore(slot) {
    const { key, event, payload, bytes } = slot.stored;
    const decode = () => checkedMessage(event, key, bytes === undefined ? payload : fromBase64(bytes));
    const content = guarded(this.report, decode);
    if (!content) {
      slot.change(null);
      return [];
    }
    const message = outgoing(content, this.loginOf(slot.stored));
    this.slots.set(message, slot);
    message.reply.promise.catch((error) => message.announced || this.failedUnseen(message, error));
    return [message];
  }

  /** @type {(message: Outgoing, error: SendError) => void} reports the end of a stored message for which nobody waits */
  failedUnseen({ login, event, key, reply }, error) {
    const { onOrphan, report } = this;
    const orphan = { event, key, payload: {}, reply: reply.promise, cancel() {} };
    if (login === nobody && onOrphan) callListener(report, () => onOrphan(orphan));
    else if (error.reason === "user changed") report(new SendError(null, error.reason));
    else if (!this.closed) report(error);
  }

  /** @returns {void} also removes the messages that have yet to be read */
  discard() {
    [this.discarded, this.discardTime] = [true, Math.max(Date.now(), this.time)];
    this.listing.hurry?.();
    for (const message of this.slots.keys()) this.tellCancelled(message);
  }

  /** @type {(message: Outgoing) => void} */
  tellCancelled(message) {
    const slot = this.slots.get(message);
    if (slot) this.tabs.tell({ id: slot.id, sent: false });
  }

  /** @type {(message: Outgoing, response: unknown) => void} is for restored messages, whose writer may wait */
  tellSent(message, response) {
    const slot = this.slots.get(message);
    if (slot && this.seen.has(slot.id)) this.tabs.tell({ id: slot.id, sent: true, response });
  }

  /** @type {(ending: import("./tabs.js").Ending) => void} */
  endedElsewhere(ending) {
    if (this.reading) this.seen.add(ending.id); // the read may have found it
    for (const [message, { id }] of this.slots) {
      if (id !== ending.id) continue;
      if (ending.sent) this.slots.delete(message); // the sender removes it
      return this.owner.outbox.endedElsewhere(message, ending);
    }
  }

  /** @type {(message: Outgoing) => void} */
  add(message) {
    const { event, key, login, payload, stored } = message;
    const [archive] = this.archives;
    // Messages of the same time are sorted by their keys, which have an order only within a run.
    this.time = Math.max(Date.now(), this.time + Number(archive.isFull));
    const content = payload instanceof ArrayBuffer ? { bytes: toBase64(new Uint8Array(payload)) } : { payload };
    const sender = this.userItem ? this.authorOf(login) : { user: null, params: this.joinParams() };
    const { slot, written } = archive.add({ time: this.time, key, event, ...content, ...sender }, this.loading);
    this.slots.set(message, slot);
    written.then(stored.resolve, stored.reject);
  }

  /** @returns {object | undefined} what a page without a screen of the topic needs to join it */
  joinParams() {
    const params = Object.entries(guarded(this.report, () => this.owner.wire.params()) ?? {});
    const kept = params.filter(([name]) => name !== "token" && name !== "access_token");
    return kept.length > 0 ? Object.fromEntries(kept) : undefined;
  }

  /** @type {(message: Outgoing, slot: Slot, earliest?: number) => void} follows news about a message's user or time */
  correct({ login }, slot, earliest = -1) {
    const { stored } = slot;
    const { user, known } = this.userItem ? this.authorOf(login) : stored;
    if (user === stored.user && known === stored.known && stored.time >= earliest) return;
    slot.stored = { ...stored, user, known, time: Math.max(stored.time, earliest) };
    slot.change(slot.stored);
  }

  /** @type {(message: Outgoing, replied: boolean) => void} */
  remove(message, replied) {
    if (this.closed) return;
    this.slots.get(message)?.change(null, replied);
    this.slots.delete(message);
    if (this.slots.size === 0) this.tidy();
  }

  /** @returns {void} */
  tidy() {
    for (const source of this.sources) source.tidy();
  }

  /** @returns {void} leaves the messages in the store */
  close() {
    this.closed = true;
    this.tidy();
  }

  /** @type {(stored: Author) => boolean} A client with an expected user touches only what is that user's. */
  mayTake({ user, known }) {
    const { expected, name } = this.logins;
    if (expected === null) return true;
    return known === undefined ? user === expected || (name !== null && user === name) : known === expected;
  }

  /** @type {(stored: Author) => boolean} */
  isOfLaterUser({ user }) {
    return this.replaced !== null && user === this.laterUser;
  }

  /** @type {(stored: Author) => Login} */
  loginOf({ user, known }) {
    if (!this.userItem || (known === undefined && typeof user !== "string" && user !== false)) return this.logins.current;
    if (user === null && known === "") return storedGuest;
    return user === false ? nobody : { name: user ?? undefined, known };
  }

  /** @type {(login: Login) => Author} */
  authorOf(login) {
    const { current, first } = this.logins;
    const user = labelOf(login) ?? null;
    if (!isBlank(login)) return { user, known: login.known || (login.guest && user === null ? "" : undefined) };
    // A disconnect may have been a logout.
    return { user: login !== nobody && current === first ? this.lastUser : false };
  }

  /** @returns {void} */
  identified() {
    if (!this.ready || !this.userItem) return;
    if (this.logins.current !== this.replaced) this.saveUser(this.logins.current, this.userItem);
    for (const [message, slot] of this.slots) this.correct(message, slot);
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
    // The reads of this channel may be waiting behind a listing, so the join waits only if it needs the cursor.
    if (!this.ready) return this.listing.began !== null && !(reader?.stored && this.cursorItems.length > 0);
    if (stored && !connection.isOpen) return false;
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

/** @type {(slots: Slot[]) => number} */
const timeAfter = (slots) => slots.reduce((time, { stored }) => Math.max(time, stored.time + 1), 0);

/** @type {(value: unknown) => value is StoredCursor} */
function isStoredCursor(value) {
  const { cursor, connections } = Object(value);
  return (cursor === null || typeof cursor === "string") && Array.isArray(connections);
}
