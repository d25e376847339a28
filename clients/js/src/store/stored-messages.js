import { guarded } from "../base/callback.js";
import { randomKey } from "../base/random.js";
import { Item, damaged, parseStored, writesOf } from "./item.js";
import { KeyIndex, keyOf, runLength, topicOf } from "./key-index.js";

/** @import { Store } from "../../index.js" */
/** @import { Params } from "../../phoenix.js" */
/** @import { Slot, StoredMessage } from "./store.js" */
/**
 * Text is the value of a key, if it has one.
 * @typedef {string | null | undefined} Text
 */

/**
 * StoredMessages keeps each unsent message of a topic under a key of its own, so tabs cannot erase each other's
 * messages. docs/decisions/stored-formats.md describes the keys and their values.
 *
 * Each instance is a writer with a random name. It numbers its keys in series, called runs, which KeyIndex lists. These
 * rules hold:
 *
 *   - A writer uses no key twice, and only it creates its keys. Any tab may correct or remove a message.
 *   - load returns only the messages of other writers, because the queue has this writer's already.
 *   - A write that fails is reported, and gets one more attempt after another write has succeeded.
 */
export class StoredMessages {
  /**
   * @param {import("../../index.js").Store} store
   * @param {string} prefix
   * @param {string} topic
   * @param {(error: unknown) => void} report
   * @param {string | null} user The user of all messages, if the prefix names one.
   * @param {import("./key-scan.js").KeyScan} [keyScan]
   */
  constructor(store, prefix, topic, report, user, keyScan) {
    this.store = store;
    this.user = user;
    this.topic = topic;
    this.report = report;
    this.keyIndex = new KeyIndex(store, prefix, report, keyScan);

    /** The beginning of the keys of all messages in the topic. */
    this.start = `${this.keyIndex.start}${topic}:`;
    /** The beginning of the keys that this object creates. */
    this.writer = this.start + randomKey().slice(-9);
    /** The number of the current run. */
    this.run = 0;
    /** The number of messages in the current run. */
    this.length = 0;

    /**
     * The keys that the latest load has found. The next load reads them again, even if the index lacks them.
     * @type {string[]}
     */
    this.found = [];
    /** The number of values that the store has returned. It shows that a long load is making progress. */
    this.reads = 0;
    /**
     * The writes to retry, by their key.
     * @type {Map<string, () => Promise<void>>}
     */
    this.failed = new Map();
  }

  /**
   * Whether the next message begins another run.
   * @returns {boolean}
   */
  get isFull() {
    return this.length === runLength;
  }

  /**
   * isOfOthers reports whether another writer has a message of the topic under this key.
   * @type {(key: string) => boolean}
   */
  isOfOthers(key) {
    const { keyIndex, start, topic, writer } = this;
    return key.startsWith(start) && !key.startsWith(writer) && topicOf(keyIndex.start, key) === topic;
  }

  /**
   * load returns the messages of other writers, each writer's in order. listed has further keys from a scan.
   * @type {(listed?: string[]) => Promise<Slot[]>}
   */
  async load(listed = []) {
    const { keyIndex, start, store } = this;
    const indexed = await keyIndex.read(start, writesOf(store, start)); // an earlier channel may still be writing
    const keys = [...new Set([...this.found, ...indexed, ...listed])].filter((key) => this.isOfOthers(key));

    // The latest key is read first. Otherwise the load could find a message of a tab that is writing, but miss the one
    // before it.
    keys.sort().reverse();
    const texts = await this.readTogether(keys);
    const all = await Promise.all(keys.map((key) => this.bulkSlot(key, texts?.get(key)) ?? this.readSlot(key)));

    const slots = all.filter((slot) => slot !== null).reverse();
    this.found = slots.map(({ id }) => id);
    return slots;
  }

  /**
   * readTogether reads keys in one call, if the store has a method multiGet that works. Otherwise it returns nothing.
   * @type {(keys: string[]) => Promise<Map<string, Text> | undefined>}
   */
  async readTogether(keys) {
    const { multiGet } = Object(this.store);
    if (typeof multiGet !== "function" || keys.length < 2) return;

    try {
      const texts = new Map(await multiGet.call(this.store, keys));

      // A wrapper can change keys or values, and still inherit this method from the store below it. So getItem must
      // confirm a sample.
      const sample = keys.find((key) => texts.get(key));
      if (sample && texts.get(sample) === (await this.read(sample))) return texts;
    } catch (error) {
      this.report(error);
    }
  }

  /** @type {(key: string) => Promise<Text>} */
  async read(key) {
    const text = await this.store.getItem(key);
    this.reads++;

    // If a store parses its values, each message would be taken for damaged, and removed.
    if (Array.isArray(text)) throw new TypeError("the store's getItem must return the string unchanged, not parsed");
    return text;
  }

  /**
   * bulkSlot makes a slot of a text from multiGet. No message is changed or removed on the word of that method alone.
   * If the text seems damaged, the result is undefined, and the caller reads the key with getItem. Before any change of
   * the slot, getItem must confirm the message too.
   * @type {(key: string, text: Text) => Slot | undefined}
   */
  bulkSlot(key, text) {
    /** @type {(text: Text) => StoredMessage | undefined} */
    const decode = (text) => guarded(() => {}, () => decodeMessage(key, text ?? "", this.user));
    const stored = decode(text);
    if (!stored) return;

    const verify = async () => {
      const current = await this.read(key);
      if (!current || contentOf(decode(current)) === contentOf(stored)) return;
      throw new Error(`the store's multiGet and getItem disagree about "${key}", so it stays; remove multiGet`);
    };
    return { id: key, stored, change: (next) => this.change(key, next, verify) };
  }

  /**
   * readSlot reads one message, and removes it if it is damaged.
   * @type {(key: string) => Promise<Slot | null>}
   */
  async readSlot(key) {
    const text = await this.read(key);
    if (text === null || text === undefined) return null;

    const stored = guarded(this.report, () => decodeMessage(key, text, this.user));
    if (stored) return { id: key, stored, change: (next) => this.change(key, next) };

    this.change(key, null);
    return null;
  }

  /**
   * add begins the write of a message before it returns, because the page may be about to end.
   * @param {StoredMessage} stored
   * @param {Promise<unknown>} ready The end of the channel's first read, which can correct the message's author and
   *   time. written resolves only when the store has those corrections too.
   * @returns {{ slot: Slot, written: Promise<void> }}
   */
  add(stored, ready) {
    if (this.isFull) this.tidy();
    const run = this.writer + this.run.toString(36);
    const number = this.length++;
    const item = new Item(this.store, keyOf(run, number), this.report);

    /**
     * The message with all changes so far, or null once it has been removed.
     * @type {StoredMessage | null}
     */
    let latest = stored;
    const written = this.attempt(item, async () => {
      // Until the store's last user is read, a message may have no author, and another tab would remove it.
      if (latest?.user === false) await ready;
      const first = latest;
      if (!first) return;

      await this.keyIndex.add(run, number, () => item.write(encodeMessage(first)));
      await ready;
      if (latest && latest !== first) await item.write(encodeMessage(latest));
      slot.isUnwritten = false;
    });

    /** @type {Slot["change"]} */
    const change = (next, replied) => {
      latest = next;
      if (!next) this.keyIndex.recent.delete(item.key);

      // A change waits for the earlier writes of its key, and the page may end meanwhile. So a cancelled message is
      // also removed at once. The regular change below removes it again, and reports any error.
      const isCancelled = !next && !replied;
      if (isCancelled && item.isBusy) item.write(null).catch(() => {});
      this.change(item.key, next);
    };
    const slot = { id: item.key, stored, change, isUnwritten: true };
    return { slot, written };
  }

  /**
   * change replaces a message, or removes it with null, unless verify rejects.
   * @type {(key: string, stored: StoredMessage | null, verify?: () => Promise<void>) => void}
   */
  change(key, stored, verify) {
    const item = new Item(this.store, key, this.report);
    void this.attempt(item, async () => {
      if (verify) await verify();
      const isGone = stored && !(await item.read()); // another tab has sent or cancelled it
      if (!isGone) await item.write(stored && encodeMessage(stored));
    });
  }

  /**
   * attempt runs a write in its turn, and keeps it for a retry if it fails.
   * @type {(item: Item, write: () => Promise<void>) => Promise<void>}
   */
  attempt(item, write) {
    const result = item.run(write);
    result.then(() => this.retry(item.key), (error) => {
      this.failed.set(item.key, write);
      failedKeysOf(this.store).add(item.key);
      this.report(error);
    });
    return result;
  }

  /**
   * retry gives each failed write one more attempt, after the write of another key has succeeded. It takes the oldest
   * first, and stops at the first one that fails again.
   * @type {(written: string) => void}
   */
  retry(written) {
    this.failed.delete(written);
    failedKeysOf(this.store).delete(written);
    const [oldest] = this.failed;
    if (!oldest) return;

    const [key, write] = oldest;
    this.failed.delete(key);
    new Item(this.store, key, this.report).run(write).then(() => this.retry(key), this.report);
  }

  /**
   * tidy ends the current run, and lets the index forget the runs without messages.
   * @returns {void}
   */
  tidy() {
    if (this.length > 0) this.run++;
    this.length = 0;
    this.keyIndex.tidy(this.start);
  }
}

/**
 * The keys of the messages whose latest write or removal has failed. They outlast their channels.
 * @type {WeakMap<Store, Set<string>>}
 */
const failedKeys = new WeakMap();

/** @type {(store: Store) => Set<string>} */
function failedKeysOf(store) {
  const keys = failedKeys.get(store) ?? new Set();
  failedKeys.set(store, keys);
  return keys;
}

/**
 * takeFailedWrites returns the number of messages under a prefix whose latest write or removal has failed, and forgets
 * them.
 * @type {(store: Store, prefix: string) => number}
 */
export function takeFailedWrites(store, prefix) {
  const keys = failedKeysOf(store);
  const own = [...keys].filter((key) => key.startsWith(`${prefix}:`));
  for (const key of own) keys.delete(key);
  return own.length;
}

/**
 * encodeMessage returns a list without trailing nulls, which needs less of the store's quota than an object.
 * @type {(stored: StoredMessage) => unknown[]}
 */
function encodeMessage({ time, key, event, payload, user, known, params, bytes }) {
  const fields = [time.toString(36), key, event, payload, user, known, params, bytes];
  while ((fields[fields.length - 1] ?? null) === null) fields.pop();
  return fields;
}

/**
 * contentOf returns a text for comparing messages. It leaves out the time and the author, which other tabs can correct.
 * @type {(stored?: StoredMessage) => string}
 */
const contentOf = (stored) => JSON.stringify([stored?.key, stored?.event, stored?.payload, stored?.bytes]);

/**
 * decodeMessage throws if the text is damaged. owner is the user whom the prefix of the key names, or null.
 * @type {(name: string, text: string, owner: string | null) => StoredMessage}
 */
function decodeMessage(name, text, owner) {
  if (!/^\["[0-9a-z]{1,10}",/.test(text)) throw damaged(name);
  const [time, key, event, payload = null, user = null, known, params, bytes] = parseStored(name, text);
  return { time: parseInt(time, 36), key, event, payload, user, known: owner ?? known ?? undefined, params, bytes };
}

/**
 * storedTopics returns the topics of a user's messages, each with the parameters of its latest one.
 * @param {import("../../index.js").Store} store
 * @param {string} prefix The beginning of that user's keys.
 * @param {(error: unknown) => void} report
 * @param {string[]} listed Keys from a scan, which the index may lack.
 * @returns {Promise<Map<string, Params>>}
 */
export async function storedTopics(store, prefix, report, listed) {
  const keyIndex = new KeyIndex(store, prefix, report);
  const { start } = keyIndex;
  const indexed = await keyIndex.read(start);
  const keys = new Set([...indexed, ...listed.filter((key) => key.startsWith(start))]);

  /**
   * The latest message of each run. Its time is -1 while the run has shown no valid message.
   * @type {Map<string, { topic: string, time: number, params?: object }>}
   */
  const latest = new Map();
  for (const key of [...keys].sort().reverse()) {
    const run = key.slice(0, -2);
    const topic = topicOf(start, key);
    const hasLatest = (latest.get(run)?.time ?? -1) >= 0;
    if (!topic || hasLatest) continue;

    // An empty or damaged run counts too, so that the topic's channel reports the damage and removes the rest.
    const text = (await store.getItem(key)) ?? "";
    latest.set(run, { topic, time: -1, ...guarded(() => {}, () => decodeMessage(key, text, null)) });
  }

  // Of several runs of a topic, the map keeps the last, which has the latest message.
  const runs = [...latest.values()].sort((a, b) => a.time - b.time);
  return new Map(runs.map(({ topic, params }) => [topic, Object(params)]));
}
