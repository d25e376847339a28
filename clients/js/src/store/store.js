import { fromBase64, toBase64 } from "../base/base64.js";
import { callListener, guarded, usualTimeLimit, within } from "../base/callback.js";
import { SendError, checkedMessage, outgoing } from "../channel/message.js";
import { nobody } from "../login/stored-author.js";
import { Authors } from "./authors.js";
import { CursorItem } from "./cursor-item.js";
import { Item } from "./item.js";
import { keyScanOf } from "./key-scan.js";
import { OldPages } from "./old-pages.js";
import { StoredMessages } from "./stored-messages.js";
import { Tabs } from "./tabs.js";

/** @import { Outgoing } from "../channel/message.js" */
/** @import { Reader } from "../channel/reader.js" */
/** @import { Author } from "../login/stored-author.js" */

/**
 * A StoredCursor has a position in the history of a topic, and the ids of the client's latest connections. When the
 * edge replays the history, it leaves out the messages that excluded those connections.
 * @typedef {Author & { cursor: string | null, connections: string[] }} StoredCursor
 *
 * @typedef {{ key: string, event: string, payload?: unknown, bytes?: string, params?: object }} StoredContent
 * @typedef {Author & StoredContent & { time: number }} StoredMessage
 *
 * @typedef {object} Slot A slot is the place of a message in the store.
 * @property {string} id It is unique within the store, and the same in all tabs.
 * @property {StoredMessage} stored The message in its stored form.
 * @property {(next: StoredMessage | null, replied?: boolean) => void} change It rewrites the message, or removes it
 *   with null. replied is true if the message leaves because it has its reply.
 * @property {boolean} [isUnwritten] It is true until the first write of a new message has succeeded.
 *
 * @typedef {object} StoreOptions
 * @property {(error: unknown) => void} report
 * @property {string} [prefix] The beginning of all keys.
 * @property {boolean} [cursor] With false, only messages are stored.
 * @property {(message: import("../../index.js").RestoredMessage) => void} [onOrphan] It gets each failed message
 *   whose user nobody can tell, without its payload.
 */

/**
 * prefixOfUser returns the beginning of the keys that only this user has.
 * @type {(prefix: string, user: string) => string}
 */
export const prefixOfUser = (prefix, user) => `${prefix}:@${encodeURIComponent(user)}`;

/**
 * ChannelStore stores the unsent messages of a channel, and gives the channel those of earlier pages and other tabs.
 * It also stores the channel's cursor, so that the next page gets what it has missed. Authors decides whose data it is.
 *
 * It finds stored messages in three steps, and adopt queues the result of each:
 *
 *   load     The first read gets the last user, the cursor, and the messages that the index lists. Then ready is true.
 *   search   The index can lack messages, so a scan lists all keys of the store, and readListed reads the new ones.
 *   reload   With an expected user, each new connection reads the messages again, and repeats the search.
 *
 * These rules always hold:
 *
 *   - At most one read runs at a time. It is in reading.
 *   - The queue sends nothing during a read, because the read can find messages that must go first. It waits for a
 *     slow scan only briefly.
 *   - Messages are sent in the order of their times. A new message follows the restored ones, whatever the clock says.
 *   - A join begins at the stored cursor only once, and only if that cursor is the current user's.
 */
export class ChannelStore {
  /**
   * @param {import("../channel/channel.js").ChannelState} owner
   * @param {import("../../index.js").Store} store
   * @param {StoreOptions} options
   */
  constructor(owner, store, { report, prefix = "skein", cursor = true, onOrphan }) {
    const { identity } = owner.connection;
    this.owner = owner;
    this.report = report;
    this.onOrphan = onOrphan;

    // A client with an expected user writes that user's keys. It also reads the keys that other clients share.
    const expected = identity.expectedUser;
    const prefixes = expected === null ? [prefix] : [prefixOfUser(prefix, expected), prefix];
    const { topic } = owner.wire;

    this.keyScan = keyScanOf(owner.connection, store, report);
    /** The messages under each prefix. New messages go to the first set. */
    this.messageSets = prefixes.map((start, i) =>
      new StoredMessages(store, start, topic, report, i === 0 ? expected : null, this.keyScan));
    const oldPages = prefixes.map((start) => new OldPages(store, start, topic, report, identity));
    /** All places that can have messages. The lists of old releases come first, because their messages are older. */
    this.sources = [...oldPages.reverse(), ...this.messageSets];
    this.tabs = new Tabs(`${prefix}:${topic}`, report, (ending) => this.endedElsewhere(ending));

    /**
     * Authors keeps the store's last user in an item. With an expected user, the keys name the user instead, so
     * authors.item is null. The methods below test that field to tell the two cases apart.
     */
    this.authors = new Authors(identity, expected === null ? new Item(store, `${prefix}:user`, report) : null);

    /** The cursor under each prefix. Only the first item is written. The list is empty if no cursor is stored. */
    this.cursorItems = (cursor ? prefixes : []).map((start) =>
      new CursorItem(store, `${start}:cursor:${topic}`, report));
    /**
     * The cursor's item under the shared prefix, if the expected user's cursor was found there. It is removed when the
     * cursor is first written under that user's own prefix.
     * @type {Item | null}
     */
    this.sharedCursor = null;
    /**
     * The cursor that was last read or written.
     * @type {StoredCursor | null}
     */
    this.cursor = null;
    /** Whether a join has had its chance to begin at the stored cursor. */
    this.cursorUsed = false;
    /**
     * The reader that has begun behind a message whose listener was still running in an earlier screen.
     * @type {Reader | null}
     */
    this.successor = null;
    /** @type {(before: StoredCursor | null) => void} */
    this.onHoldFailure = (before) => this.takeBack(before);

    /**
     * The slot of each message in the queue.
     * @type {Map<Outgoing, Slot>}
     */
    this.slots = new Map();
    /**
     * The ids of the slots that the latest read has found. A read finds only the messages of other writers.
     * @type {Set<string>}
     */
    this.seen = new Set();
    /** The time of the latest message. It never goes back. */
    this.time = 0;

    /** Whether the first read has ended. */
    this.ready = false;
    /**
     * The running read, or null.
     * @type {Promise<void> | null}
     */
    this.reading = null;
    /** The number of tasks for which the queue waits, because they can find earlier or cancelled messages. */
    this.blockers = 0;

    /** Whether the client has closed, so that messages stay in the store although they leave the queue. */
    this.closed = false;
    /** Whether the application has discarded the messages during the running read, which then removes what it finds. */
    this.discarded = false;
    /** When the application last discarded the messages. Older ones that a scan finds later are removed too. */
    this.discardTime = -Infinity;

    /** This promise resolves at the end of the first read. */
    this.loading = this.read(() => this.load());
    void this.blockDuring(this.search());
    for (const message of owner.outbox.queue) this.add(message);
  }

  /** @returns {boolean} */
  get blocksSending() {
    return this.blockers > 0;
  }

  /**
   * Whether a read may still add messages, for which the channel must stay open. That applies only to a client with an
   * expected user, which opens channels just for their stored messages. A scan that has yet to begin does not keep the
   * channel open.
   * @returns {boolean}
   */
  get mayAdd() {
    const isScanWaiting = !this.reading && this.keyScan.hurry;
    return !this.authors.item && this.blocksSending && !isScanWaiting;
  }

  /**
   * Whether a search is pointless, because the channel has ended and has nothing to discard.
   * @returns {boolean}
   */
  get isOver() {
    return this.owner.ended && this.discardTime < 0;
  }

  /**
   * load is the first read. If the store fails, the channel continues as if it were empty.
   * @returns {Promise<void>}
   */
  async load() {
    const { authors, cursorItems } = this;
    const { savedLogin } = authors;
    cursorItems[0]?.hold?.onFailure.add(this.onHoldFailure);
    const reads = Promise.all([authors.item?.load(), loadAll(this.sources), loadAll(cursorItems)]);
    const [user, lists = [], cursors = []] = (await this.inTime(reads)) ?? [];
    authors.loaded(user, savedLogin);

    this.cursor ??= cursors.filter(isStoredCursor).find((stored) => authors.identity.mayTake(stored)) ?? null;
    if (this.cursor === cursors[1]) this.sharedCursor = cursorItems[1];

    // The messages that were added meanwhile follow the stored ones, even if the clock has been set back.
    const found = lists.flat();
    const next = timeAfter(found);
    for (const [message, slot] of this.slots) this.correct(message, slot, next);
    this.time = Math.max(this.time, next);

    this.ready = true;
    this.adopt(found);
  }

  /**
   * reload reads what other tabs have done to the store since the latest read.
   * @returns {void}
   */
  reload() {
    const task = async () => {
      const lists = await this.inTime(loadAll(this.sources));
      this.adopt(lists?.flat());
    };
    if (!this.reading) void this.read(task);
    void this.blockDuring(this.search());
  }

  /**
   * search looks for messages that the index lacks. The queue is blocked until it resolves.
   * @returns {Promise<void>}
   */
  async search() {
    await this.reading;
    if (this.isOver) return;

    const { keyScan } = this;
    const listed = keyScan.update().then(() => void this.blockDuring(this.readListed()));

    // A scan usually lets joins go first, but not while messages wait to be sent or discarded.
    if (this.slots.size > 0 || this.discardTime >= 0) keyScan.hurry?.();

    // While a scan is under way, the wait for it has a limit. What the scan finds after that is still read.
    await (keyScan.ended ? Promise.race([listed, keyScan.overdue]) : listed);
  }

  /**
   * readListed reads the messages again if the latest scan has listed keys of this topic that no read has found.
   * @returns {Promise<void>}
   */
  async readListed() {
    if (this.isOver) return;

    const listed = this.keyScan.take((key) => this.messageSets.some((messages) => messages.isOfOthers(key)));
    while (this.reading) await this.reading;
    if (listed.every((key) => this.seen.has(key))) return;

    await this.read(async () => {
      const lists = await this.inTime(loadAll(this.sources, listed));
      const found = lists?.flat();

      // The messages of this page follow the found ones. Other tabs may be reading them, so their stored times stay.
      const next = timeAfter(found ?? []);
      for (const slot of this.slots.values()) {
        if (!this.seen.has(slot.id)) slot.stored = { ...slot.stored, time: Math.max(slot.stored.time, next) };
      }
      this.time = Math.max(this.time, next);

      if (this.isOver) this.keyScan.keys.push(...listed); // for the next channel of the topic
      this.adopt(found, this.discardTime);
    });
  }

  /**
   * read runs a task as the one running read. The queue and the next scan wait for it.
   * @type {(task: () => Promise<void>) => Promise<void>}
   */
  read(task) {
    this.discarded = false;
    const reading = task().finally(() => (this.reading = null));
    this.reading = reading;
    this.keyScan.follow(reading);
    void this.blockDuring(reading);
    return reading;
  }

  /**
   * blockDuring keeps the queue from sending until a task has ended, and then lets the channel continue.
   * @type {(task: Promise<void>) => Promise<void>}
   */
  async blockDuring(task) {
    this.blockers++;
    await task.catch(this.report);
    this.blockers--;
    if (!this.owner.ended) this.owner.restored();
  }

  /**
   * inTime waits for a read for as long as the store keeps returning values. After an error or a timeout, which it
   * reports, it returns nothing, and the unread messages stay in the store.
   * @type {<T>(read: Promise<T>) => Promise<T | void>}
   */
  async inTime(read) {
    const progress = () => this.messageSets.reduce((sum, { reads }) => sum + reads, 0);
    for (;;) {
      const before = progress();
      try {
        return await within(this.owner.connection.wire.timing.timeout, "persist: the store", read);
      } catch (error) {
        if (progress() === before) return this.report(error);
      }
    }
  }

  /**
   * adopt brings the queue up to date with the result of a read, which is undefined if the read has failed. A found
   * message whose time is not after discardTime is removed from the store instead of being queued.
   * @type {(found?: Slot[], discardTime?: number) => void}
   */
  adopt(found, discardTime = -Infinity) {
    const { authors, owner, seen: seenBefore, slots } = this;
    const news = (found ?? []).filter(({ id, stored }) => !seenBefore.has(id) && !authors.isOfLaterUser(stored));
    const own = news.filter(({ stored }) => authors.identity.mayTake(stored));

    // Discarded messages leave the store even if the channel has ended.
    /** @type {(slot: Slot) => boolean} */
    const isWanted = ({ stored }) => !this.discarded && stored.time > discardTime;
    for (const slot of own) if (!isWanted(slot)) slot.change(null);
    if (owner.ended) return this.tidy();

    // If a message has vanished from the store, another tab has sent or cancelled it, so it leaves the queue. But once
    // onRestore has announced it, the application waits for its reply, which only sending it again can bring.
    if (found) this.seen = new Set(found.map(({ id }) => id));
    for (const [message, { id }] of slots) {
      const hasVanished = seenBefore.has(id) && !this.seen.has(id);
      if (hasVanished && !message.announced) owner.outbox.remove(message, { replied: true });
    }

    const messages = own.filter(isWanted).flatMap((slot) => this.restore(slot));
    owner.outbox.merge(messages, (message) => slots.get(message)?.stored.time ?? 0);
    if (slots.size === 0) this.tidy();

    // No edge has named the author of these messages, so they could also be this user's. The application should know.
    if (news.some(({ stored }) => stored.known === undefined && !authors.identity.mayTake(stored))) {
      const text = `"${owner.wire.topic}" has stored messages that may be another user's, so they are not sent`;
      this.report(new Error(text));
    }
  }

  /**
   * restore returns the message in a slot as a list of one. It removes a message that is invalid, and returns none.
   * @type {(slot: Slot) => Outgoing[]}
   */
  restore(slot) {
    const { key, event, payload, bytes } = slot.stored;
    const decode = () => checkedMessage(event, key, bytes === undefined ? payload : fromBase64(bytes));
    const content = guarded(this.report, decode);
    if (!content) {
      slot.change(null);
      return [];
    }

    const message = outgoing(content, this.authors.loginOf(slot.stored));
    this.slots.set(message, slot);
    message.stored.resolve(undefined);
    message.reply.promise.catch((error) => {
      if (!message.announced) this.failedUnseen(message, error);
    });
    return [message];
  }

  /**
   * failedUnseen reports the failure of a stored message that the application has never seen. The report reveals no
   * payload of an unknown user, and not even the event of another user.
   * @type {(message: Outgoing, error: SendError) => void}
   */
  failedUnseen({ login, event, key, reply }, error) {
    const { onOrphan, report } = this;
    const orphan = { event, key, payload: {}, reply: reply.promise, cancel() {} };
    if (login === nobody && onOrphan) callListener(report, () => onOrphan(orphan));
    else if (error.reason === "user changed") report(new SendError(null, error.reason));
    else if (!this.closed) report(error);
  }

  /**
   * discard tells other tabs that the messages are cancelled, and removes those that have yet to be read.
   * @returns {void}
   */
  discard() {
    this.discarded = true;
    this.discardTime = Math.max(Date.now(), this.time);
    this.keyScan.hurry?.();
    for (const message of this.slots.keys()) this.tellCancelled(message);
  }

  /** @type {(message: Outgoing) => void} */
  tellCancelled(message) {
    const slot = this.slots.get(message);
    if (slot) this.tabs.tell({ id: slot.id, sent: false });
  }

  /**
   * tellSent gives the response of a restored message to the tab that wrote it, which may be waiting.
   * @type {(message: Outgoing, response: unknown) => void}
   */
  tellSent(message, response) {
    const slot = this.slots.get(message);
    if (slot && this.seen.has(slot.id)) this.tabs.tell({ id: slot.id, sent: true, response });
  }

  /**
   * endedElsewhere handles the news that another tab has sent or cancelled a message.
   * @type {(ending: import("../channel/persistence.js").Ending) => void}
   */
  endedElsewhere(ending) {
    if (this.reading) this.seen.add(ending.id); // the read may have found it, and must not queue it

    for (const [message, { id }] of this.slots) {
      if (id !== ending.id) continue;
      if (ending.sent) this.slots.delete(message); // the tab that has sent it removes it from the store
      return this.owner.outbox.endedElsewhere(message, ending);
    }
  }

  /**
   * add stores a new message of the queue.
   * @type {(message: Outgoing) => void}
   */
  add(message) {
    const { event, key, login, payload, stored } = message;
    const [messages] = this.messageSets;

    // Messages of the same time are sorted by their keys, which have an order only within one numbered series, called a
    // run. If the current run is full, this message begins another one, and so needs a later time.
    this.time = Math.max(Date.now(), this.time + Number(messages.isFull));

    const content = payload instanceof ArrayBuffer ? { bytes: toBase64(new Uint8Array(payload)) } : { payload };
    // With an expected user, the key names the author already. The message has the parameters of the join instead,
    // because the next page joins the topic to send it, even if the application does not.
    const sender = this.authors.item ? this.authors.authorOf(login) : { user: null, params: this.joinParams() };

    const { slot, written } = messages.add({ time: this.time, key, event, ...content, ...sender }, this.loading);
    this.slots.set(message, slot);
    written.then(stored.resolve, stored.reject);
  }

  /**
   * joinParams returns the parameters with which a later page can join the topic without the application's help. Tokens
   * are never stored.
   * @returns {object | undefined}
   */
  joinParams() {
    const params = Object.entries(guarded(this.report, () => this.owner.wire.params()) ?? {});
    const kept = params.filter(([name]) => name !== "token" && name !== "access_token");
    return kept.length > 0 ? Object.fromEntries(kept) : undefined;
  }

  /**
   * correct stores a message again if its author has become known, or its time is too early.
   * @type {(message: Outgoing, slot: Slot, earliest?: number) => void}
   */
  correct({ login }, slot, earliest = -1) {
    const { stored } = slot;
    const { user, known } = this.authors.item ? this.authors.authorOf(login) : stored;
    if (user === stored.user && known === stored.known && stored.time >= earliest) return;

    slot.stored = { ...stored, user, known, time: Math.max(stored.time, earliest) };
    slot.change(slot.stored);
  }

  /**
   * remove deletes a message that has left the queue, unless the client has closed and keeps it for the next page.
   * @type {(message: Outgoing, replied: boolean) => void}
   */
  remove(message, replied) {
    if (this.closed) return;

    this.slots.get(message)?.change(null, replied);
    this.slots.delete(message);
    if (this.slots.size === 0) this.tidy();
  }

  /**
   * tidy removes the entries of the index and the old lists that no longer have messages.
   * @returns {void}
   */
  tidy() {
    for (const source of this.sources) source.tidy();
  }

  /**
   * close notes that the client has closed. From now on, messages stay in the store when they leave the queue. It waits
   * for their writes, and returns the messages that the next client will not find.
   * @returns {Promise<Outgoing[]>}
   */
  async close() {
    this.closed = true;
    this.tidy();

    const slots = [...this.slots];
    const writes = Promise.all(slots.map(([{ stored }]) => stored.promise.catch(() => {})));
    await within(usualTimeLimit, "", writes).catch(() => {}); // the client reports a store that is too slow

    // A write can still succeed, but must not send a message that the application has been told to send anew.
    const unwritten = slots.filter(([, slot]) => slot.isUnwritten);
    for (const [, slot] of unwritten) slot.change(null);
    return unwritten.map(([message]) => message);
  }

  /** @returns {void} */
  channelClosed() {
    this.tabs.close();
  }

  /**
   * identified stores the news about the user, as the store's last user and in each message.
   * @returns {void}
   */
  identified() {
    if (!this.ready || !this.authors.item) return;

    this.authors.save();
    for (const [message, slot] of this.slots) this.correct(message, slot);
  }

  /**
   * rewind lets the next join begin at the stored cursor again.
   * @returns {void}
   */
  rewind() {
    this.cursorUsed = false;
  }

  /**
   * restoreCursor gives the stored cursor to the first reader that wants it, unless an earlier one has a position.
   * It returns false if the join must wait, because the cursor has yet to be read, or the client cannot tell yet
   * whether it is the current user's.
   * @returns {boolean}
   */
  restoreCursor() {
    const { connection, cursor, readers } = this.owner;
    const reader = [...readers].find(({ stored, started }) => stored || started);

    // During a scan, the first read can take long. A join then waits for it only if it needs the cursor.
    const needsCursor = reader?.stored && this.cursorItems.length > 0;
    if (!this.ready) return this.keyScan.began !== null && !needsCursor;

    const stored = needsCursor && !this.cursorUsed ? this.cursor : null;
    if (stored && !connection.isOpen) return false;

    const verdict = stored && connection.identity.compare(this.authors.loginOf(stored));
    if (verdict === "undecided") {
      connection.probe(); // the first frame decides, and an adopted socket may not have asked for a greeting
      return false;
    }

    this.cursorUsed = true;
    if (!reader || !stored || !cursor || verdict !== "same") return true;

    this.owner.login = connection.identity.current;

    // What this page has received itself is newer than the stored cursor, and stays.
    if (cursor.connections.length === 0) cursor.connections = stored.connections;
    if (!reader.started) {
      cursor.position = stored.cursor;
      reader.continueAt(stored.cursor);
      this.successor = this.cursorItems[0].hold ? reader : null;
    }
    return true;
  }

  /**
   * saveCursor stores the cursor of the reader that is farthest behind. The write follows in a later microtask, when
   * the listeners of phoenix.js have had the message.
   * @param {(reader: Reader) => string | null} [cursorOf]
   * @returns {void}
   */
  saveCursor(cursorOf = (reader) => reader.cursor) {
    const { cursor, login, readers } = this.owner;
    const positions = [...readers].filter((reader) => reader.storesCursor).map(cursorOf);
    if (this.cursorItems.length === 0 || !cursor || positions.length === 0) return;

    // A topic without a history has no cursor, so its item is removed.
    const { connections } = cursor;
    const next = { ...this.authors.authorOf(login), cursor: cursor.earliest(positions), connections };
    const hasHistory = next.cursor !== null || connections.length > 0;
    const isSame = next.cursor === this.cursor?.cursor && connections === this.cursor.connections;
    if (hasHistory ? isSame : !this.cursor) return; // the store is up to date

    this.cursor = hasHistory ? next : null;
    this.cursorItems[0].save(this.cursor);
    this.sharedCursor?.save(null);
    this.sharedCursor = null;
  }

  /**
   * saveLastCursor precedes the end of some readers. A listener of theirs that is running still moves the cursor, once
   * it has succeeded. Otherwise a message that closes its screen would do so again at each later join.
   * @type {(leaving: Reader[]) => void}
   */
  saveLastCursor(leaving) {
    const [item] = this.cursorItems;
    const running = leaving.filter((reader) => reader.storesCursor && reader.nextCursor !== reader.cursor);
    if (!item || running.length === 0) return;

    this.saveCursor();
    for (const reader of running) reader.afterListeners(item.holdAt(this.cursor));
    item.hold?.onFailure.add(this.onHoldFailure);
    this.saveCursor((reader) => (running.includes(reader) ? reader.nextCursor : reader.cursor));
  }

  /**
   * takeBack returns to the cursor in the store, because such a listener has failed. The screen that has begun behind
   * its message makes up for it with a load.
   * @type {(before: StoredCursor | null) => void}
   */
  takeBack(before) {
    const { authors, successor } = this;
    this.cursor = before;
    this.successor = null;

    const isSameUser = before !== null && authors.identity.compare(authors.loginOf(before)) !== "other";
    if (isSameUser) successor?.failedEarlier(before.cursor);
  }
}

/** @type {<T>(sources: { load(listed?: string[]): Promise<T> }[], listed?: string[]) => Promise<T[]>} */
const loadAll = (sources, listed) => Promise.all(sources.map((source) => source.load(listed)));

/**
 * timeAfter returns the earliest time that is later than those of all slots.
 * @type {(slots: Slot[]) => number}
 */
const timeAfter = (slots) => slots.reduce((time, { stored }) => Math.max(time, stored.time + 1), 0);

/** @type {(value: unknown) => value is StoredCursor} */
function isStoredCursor(value) {
  const { cursor, connections } = Object(value);
  return (cursor === null || typeof cursor === "string") && Array.isArray(connections);
}
