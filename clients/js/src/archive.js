import { toBase64 } from "./base64.js";
import { reportIfSlow } from "./callback.js";
import { withLock } from "./locks.js";

/** @import { Outgoing } from "./message.js" */
/** @import { Author, ChannelStore, StoredUser } from "./store.js" */

/**
 * @typedef {Author & { key: string, event: string, payload?: unknown, bytes?: string }} StoredMessage
 * @typedef {Author & { page: number, key: string, formerUser?: StoredUser, removed?: boolean }} Slot what the store should say about a message that it has
 * @typedef {{ first: number, end: number }} PageRange
 */

const pageLength = 16; // messages
const pageSize = 16 * 2 ** 10; // characters; a larger message has a page of its own
const maxPages = 100_000; // a longer range is damaged

/**
 * Archive keeps the unsent messages of a channel in a store. They are in short lists, called pages,
 * so that a change costs the same however long the queue is:
 *
 *     skein:unsent:TOPIC     page 0, with the oldest messages; in a store of 0.4.0, with all of them
 *     skein:pages:TOPIC      the range of the further pages, if there are any
 *     skein:page:N:TOPIC     one of these; a missing page is empty
 *
 * With an expected user, the keys begin with skein:@USER. Other tabs change the same pages, so each
 * write follows a read, and no message ever moves.
 */
export class Archive {
  /**
   * @param {ChannelStore} owner
   * @param {(name: string) => import("./item.js").Item} itemOf
   */
  constructor(owner, itemOf) {
    this.owner = owner;
    this.itemOf = itemOf;
    this.head = itemOf("unsent"); // all work waits for its turn at this item
    this.range = itemOf("pages");
    this.added = /** @type {Set<Outgoing>} */ (new Set()); // not written yet
    this.refused = /** @type {Set<Outgoing>} */ (new Set()); // their write has failed, and no later message is stored
    this.slots = /** @type {Map<Outgoing, Slot>} */ (new Map());
    this.changes = /** @type {Set<Slot>} */ (new Set());
    this.headLength = 0;
    this.closed = false; // messages stay in the store, although they leave the queue
  }

  /** @type {(page: number) => import("./item.js").Item} */
  item(page) {
    return page === 0 ? this.head : this.itemOf(`page:${page}`);
  }

  /** @type {(page: number) => Promise<StoredMessage[]>} */
  async readPage(page) {
    const value = await this.item(page).read();
    const list = Array.isArray(value) ? value.filter(Boolean) : [];
    if (page === 0) this.headLength = list.length;
    return list;
  }

  /** @returns {Promise<PageRange>} */
  async readRange() {
    const { first, end } = Object(await this.range.read());
    return [first, end].every(Number.isSafeInteger) && first > 0 && end > first && end - first <= maxPages ? { first, end } : { first: 1, end: 1 };
  }

  /** @returns {Promise<(StoredMessage & Slot)[] | void>} all messages in their order, or nothing after an error */
  load() {
    return this.head.inTurn(async () => {
      const { first, end } = await this.readRange();
      const pages = [0, ...Array.from({ length: end - first }, (_, i) => first + i)];
      const lists = await Promise.all(pages.map((page) => this.readPage(page)));
      return lists.flatMap((list, i) => list.map((stored) => ({ ...stored, page: pages[i] })));
    });
  }

  /** @type {(message: Outgoing) => void} */
  add(message) {
    this.added.add(message);
    this.save();
  }

  /** @type {(message: Outgoing, replied: boolean) => void} */
  remove(message, replied) {
    if (this.closed) return;
    const slot = this.slots.get(message);
    for (const collection of [this.added, this.refused, this.slots]) collection.delete(message);
    if (!slot) return;
    this.erase(slot);
    // A long page of 0.4.0 is written again only when a part of it has replies. A repetition of these does no harm.
    const canWait = replied && slot.page === 0 && this.slots.size > 0 && this.changes.size * pageLength < this.headLength;
    if (!canWait) this.save();
  }

  /** @type {(slot: Slot) => void} takes effect with the next save */
  erase(slot) {
    slot.removed = true;
    this.changes.add(slot);
  }

  /** @returns {void} follows news about the users of messages */
  relabel() {
    for (const [message, slot] of this.slots) this.label(message, slot);
    if (this.changes.size > 0) this.save();
  }

  /** @type {(message: Outgoing, slot: Slot) => void} */
  label(message, slot) {
    const { user, known } = this.owner.authorOf(message.login);
    if (user === slot.user && known === slot.known) return;
    if (!this.changes.has(slot)) slot.formerUser = slot.user;
    [slot.user, slot.known] = [user, known];
    this.changes.add(slot);
  }

  /** @returns {void} */
  close() {
    this.closed = true;
    this.save();
  }

  /** @returns {void} After an error, the next save repeats the work. */
  save() {
    this.head.plan(async () => {
      await this.owner.loading;
      await reportIfSlow(this.owner.report, "a write to the store", this.flush());
    });
  }

  /** @returns {Promise<void>} */
  async flush() {
    const { report } = this.owner;
    await this.writeChanges().catch(report); // first, because a full store needs the room
    await this.writeAdded();
    await this.owner.listTopic(this);
    await this.owner.unlistTopic(this);
  }

  /** @type {(task: () => Promise<void>) => Promise<void>} runs a task if no tab has a message in the store */
  ifEmpty(task) {
    return withLock(this.head, async () => {
      const { first, end } = await this.readRange();
      if (first === end && (await this.readPage(0)).length === 0) await task();
    });
  }

  /** @returns {Promise<void>} */
  async writeChanges() {
    if (this.changes.size > 0) await withLock(this.head, () => this.changePages());
  }

  /** @returns {Promise<void>} */
  async changePages() {
    const changes = [...this.changes];
    let emptied = false;
    for (const page of new Set(changes.map((slot) => slot.page))) {
      const list = await this.readPage(page);
      const slots = changes.filter((slot) => slot.page === page);
      for (const slot of slots) {
        const i = list.findIndex((stored) => this.isEntryOf(slot, stored));
        if (i >= 0 && slot.removed) list.splice(i, 1);
        else if (i >= 0) Object.assign(list[i], { user: slot.user, known: slot.known });
        this.changes.delete(slot); // before the write, during which it can change again
      }
      await this.item(page).write(list.length > 0 ? list : null).catch((error) => {
        for (const slot of slots) this.changes.add(slot);
        throw error;
      });
      emptied ||= page > 0 && list.length === 0;
    }
    if (emptied) await this.trimRange();
  }

  /** @type {(slot: Slot, stored: StoredMessage) => boolean} Two users can choose the same key. */
  isEntryOf(slot, stored) {
    if (stored.key !== slot.key) return false;
    return slot.removed ? this.owner.mayTake(stored) : stored.user === slot.formerUser;
  }

  /** @returns {Promise<void>} */
  async trimRange() {
    let { first, end } = await this.readRange();
    while (first < end && (await this.readPage(first)).length === 0) first++;
    while (first < end && (await this.readPage(end - 1)).length === 0) end--;
    await this.range.write(first < end ? { first, end } : null);
  }

  /** @returns {Promise<void>} */
  async writeAdded() {
    const { added, refused } = this;
    let healing = true;
    while (healing && refused.size > 0) healing = await this.writeOldest(refused);
    while (added.size > 0) {
      const [oldest] = added;
      if (await this.writeOldest(added)) refused.clear(); // they would follow a later message
      else if (added.delete(oldest)) refused.add(oldest);
    }
  }

  /** @type {(source: Set<Outgoing>) => Promise<boolean>} reports whether the oldest message of a set has left it */
  async writeOldest(source) {
    const [oldest] = source;
    await this.append(source, pageLength).catch(this.owner.report);
    // On a page of its own, it is not affected by a message that does not fit.
    if (source.has(oldest)) await this.append(source, 1).catch(oldest.stored.reject);
    return !source.has(oldest);
  }

  /** @type {(source: Set<Outgoing>, most: number) => Promise<void>} moves the oldest messages of a set to the last page or a new one, up to a length */
  async append(source, most) {
    const messages = await withLock(this.head, () => this.fillPage(source, most));
    for (const { stored } of messages) stored.resolve(undefined); // after the lock, because the app may open a dialog
    await this.writeChanges().catch(this.owner.report);
  }

  /** @type {(source: Set<Outgoing>, most: number) => Promise<Outgoing[]>} returns the messages that it has written */
  async fillPage(source, most) {
    await this.owner.listTopic(this); // before the messages, so that the next page finds each of them
    const { first, end } = await this.readRange();
    let page = end - 1;
    let list = await this.readPage(page);
    if (source.size > 0 && fitting(list, source, most).length === 0) {
      await this.range.write({ first, end: end + 1 }); // first, so that no page is ever outside the range
      [page, list] = [end, []];
    }
    const messages = fitting(list, source, most);
    if (messages.length === 0) return messages;
    const entries = messages.map((message) => this.entryOf(message));
    await this.item(page).write([...list, ...entries]);
    for (const [i, message] of messages.entries()) {
      const slot = { page, key: message.key, user: entries[i].user, known: entries[i].known };
      // During the write, the message can get its reply or its user.
      if (source.delete(message)) this.slots.set(message, slot);
      else this.erase(slot);
      this.label(message, slot);
    }
    return messages;
  }

  /** @type {(message: Outgoing) => StoredMessage} */
  entryOf({ login, key, event, payload }) {
    return { ...this.owner.authorOf(login), key, event, ...(payload instanceof ArrayBuffer ? { bytes: toBase64(new Uint8Array(payload)) } : { payload }) };
  }
}

/** @type {(page: StoredMessage[], messages: Set<Outgoing>, most: number) => Outgoing[]} returns the first messages, as far as a page has room */
function fitting(page, messages, most) {
  const taken = [];
  let size = JSON.stringify(page).length;
  for (const message of messages) {
    const length = page.length + taken.length;
    size += message.size;
    if (length >= most || (length > 0 && size > pageSize)) break;
    taken.push(message);
  }
  return taken;
}
