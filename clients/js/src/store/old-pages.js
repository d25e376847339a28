import { Item } from "./item.js";
import { withLock } from "./locks.js";

/** @import { Author } from "../login/stored-author.js" */
/** @import { Slot, StoredMessage } from "./store.js" */

/**
 * An Edit changes the author of the message with a push key, or removes the message if next is null.
 * @typedef {{ page: string, key: string, next: Author | null, replied?: boolean }} Edit
 */

const pageLength = 16; // messages in a page; only the single list of 0.4.0 can be longer
const maxPages = 100_000; // a longer range is damaged

/**
 * oldTopics reads the topics that 0.6.0 lists.
 * @type {(item: Item) => Promise<Map<string, import("../../phoenix.js").Params>>}
 */
export async function oldTopics(item) {
  const list = await item.read();
  const entries = Array.isArray(list) ? list.filter((entry) => Array.isArray(entry) && entry[0]) : [];
  return new Map(entries.map(([topic, params]) => [String(topic), Object(params)]));
}

/**
 * OldPages reads the lists in which 0.4.0 to 0.6.0 have stored the messages of a topic. Each message stays there until
 * it has its reply: a copy would need room, and a tab with an old client could no longer cancel it.
 */
export class OldPages {
  /**
   * @param {import("../../index.js").Store} store
   * @param {string} prefix
   * @param {string} topic
   * @param {(error: unknown) => void} report
   * @param {import("../login/identity.js").Identity} identity
   */
  constructor(store, prefix, topic, report, identity) {
    this.topic = topic;
    this.identity = identity;
    /** @type {(name: string) => Item} */
    this.item = (name) => new Item(store, `${prefix}:${name}:${topic}`, report);
    /** This is page 0. Its lock, which 0.6.0 takes too, covers all pages. */
    this.head = this.item("unsent");
    this.topics = new Item(store, `${prefix}:topics`, report);
    /**
     * The push keys that each page had at the load.
     * @type {Map<string, Set<string>>}
     */
    this.pages = new Map();
    /**
     * The edits that have yet to reach the store.
     * @type {Set<Edit>}
     */
    this.edits = new Set();
    /** Whether the store may have keys to remove. */
    this.exists = false;
  }

  /** @returns {Promise<[string, StoredMessage[]][]>} */
  async readPages() {
    const { first, end } = Object(await this.item("pages").read());
    const isValid = Number.isSafeInteger(first) && first > 0 && end - first <= maxPages;
    const pages = ["unsent", ...Array.from({ length: isValid ? end - first : 0 }, (_, i) => `page:${first + i}`)];
    return Promise.all(pages.map(async (page) => [page, await this.item(page).readList(Boolean)]));
  }

  /**
   * load returns the messages in their order, which is before that of all newer ones.
   * @returns {Promise<Slot[]>}
   */
  async load() {
    const [pages, topics] = await this.head.run(() => Promise.all([this.readPages(), oldTopics(this.topics)]));
    this.pages = new Map(pages.map(([page, list]) => [page, new Set(list.map(({ key }) => key))]));
    this.exists = topics.has(this.topic) || pages.length > 1 || pages[0][1].length > 0;
    return pages.flatMap(([page, list]) => this.slotsOf(page, list));
  }

  /** @type {(page: string, list: StoredMessage[]) => Slot[]} */
  slotsOf(page, list) {
    let left = list.length;
    return list.map((stored) => ({
      id: `${this.head.key} ${page} ${stored.key}`,
      stored: { ...stored, time: -1 },
      change: (next, replied) => {
        this.edits.add({ page, key: stored.key, next: next && { user: next.user, known: next.known }, replied });

        // Rewriting a long page after each reply would be slow, so replies are saved in batches. If the tab closes
        // before that, it only causes duplicates, which the push keys reveal.
        if (replied) left--;
        if (replied && left >= this.edits.size * pageLength) return;

        this.head.plan(() => withLock(this.head, () => this.applyEdits()));
      },
    }));
  }

  /**
   * After an error, the next save repeats the work.
   * @returns {Promise<void>}
   */
  async applyEdits() {
    for (const page of new Set([...this.edits].map((edit) => edit.page))) {
      const list = await this.item(page).readList(Boolean);
      const edits = [...this.edits].filter((edit) => edit.page === page);
      // A tab with an old client is adding to this page, and a write could erase its next message.
      const isInUse = list.some(({ key }) => !this.pages.get(page)?.has(key));
      if (isInUse && edits.every(({ replied }) => replied)) continue;
      for (const { key, next } of edits) {
        const i = list.findIndex((stored) => stored.key === key && this.identity.mayTake(stored));
        if (i < 0) continue;

        if (next) list[i] = { ...list[i], ...next };
        else list.splice(i, 1);
      }

      await this.item(page).writeList(list);
      for (const edit of edits) this.edits.delete(edit);
    }
  }

  /**
   * tidy removes the remaining keys if no message is left.
   * @returns {void}
   */
  tidy() {
    const { head, topics } = this;
    if (!this.exists) return;
    void head.inTurn(() => withLock(head, async () => {
      await this.applyEdits();
      if ((await this.readPages()).some(([, list]) => list.length > 0)) return;
      await this.item("pages").write(null);
      await topics.run(() => withLock(topics, async () => {
        const others = await oldTopics(topics);
        const wasListed = others.delete(this.topic);
        if (wasListed) await topics.writeList([...others]);
      }));
      this.exists = false;
    }));
  }
}
