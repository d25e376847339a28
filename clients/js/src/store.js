import { fromBase64, toBase64 } from "./base64.js";
import { reporter, within } from "./callback.js";
import { checkedMessage } from "./message.js";

/** @import { Outgoing } from "./outbox.js" */
/** @import { Login } from "./login.js" */

/**
 * @typedef {string | null | false} StoredUser data with null belongs to the next user, and data with false to none
 * @typedef {{ user: StoredUser, key: string, event: string, payload?: unknown, bytes?: string }} StoredMessage
 * @typedef {{ user: StoredUser, cursor: string | null, connections: string[] }} StoredCursor
 */

// A long queue is not written again after each of its replies.
const longQueue = 100;
const removalDelay = 200;

/** @type {Login} of stored data whose user nobody can tell; it stays unknown */
const nobody = {};

/** ChannelStore writes the unsent messages and the cursor of a channel to a store, and reads those of an earlier page. */
export class ChannelStore {
  /**
   * @param {import("./channel.js").ChannelState} owner
   * @param {import("../index.js").Store} store
   * @param {import("../index.js").PersistOptions} options
   */
  constructor(owner, store, { cursor = true, prefix = "skein", onRestore, onError }) {
    const { topic } = owner.channel;
    this.owner = owner;
    this.onRestore = onRestore;
    this.onError = reporter(onError);
    this.userItem = new Item(store, `${prefix}:user`, this.onError);
    this.messagesItem = new Item(store, `${prefix}:unsent:${topic}`, this.onError);
    this.cursorItem = cursor ? new Item(store, `${prefix}:cursor:${topic}`, this.onError) : null;
    this.ready = false; // the items were read
    this.lastUser = /** @type {StoredUser} */ (null); // stands in until the user is known, as after a start without a network
    this.cursor = /** @type {StoredCursor | null} */ (null); // until the first join
    this.written = /** @type {Set<string>} */ (new Set()); // the keys of this page; other tabs can have further ones
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined);
    void this.load();
  }

  /** @returns {Promise<void>} */
  async load() {
    const items = Promise.all([this.userItem, this.messagesItem, this.cursorItem].map((item) => item?.load()));
    // Messages that come too late stay in the store, like those of another tab.
    const [user, messages, cursor] = (await within(this.owner.channel.socket.timeout, "persist: the store", items).catch(this.onError)) ?? [];
    if (this.owner.ended) return;
    this.lastUser = typeof user === "string" || user === null ? user : false;
    this.cursor = isStoredCursor(cursor) ? cursor : null;
    const restored = listOf(messages).flatMap((stored) => this.restore(stored));
    this.owner.outbox.prepend(restored.map(({ message }) => message));
    this.ready = true;
    this.owner.restored();
    for (const { message: { event, payload, key }, reply } of restored) {
      try {
        if (this.onRestore) this.onRestore({ event, payload, key, reply });
        else reply.catch(this.onError);
      } catch (error) {
        this.onError(error);
      }
    }
  }

  /** @type {(stored: StoredMessage) => { message: Outgoing, reply: Promise<unknown> }[]} */
  restore({ user, key, event, payload, bytes }) {
    this.written.add(key);
    try {
      const content = checkedMessage(event, key, bytes === undefined ? payload : fromBase64(bytes));
      /** @type {Outgoing} */
      const message = { ...content, login: this.loginOf(user), resolve() {}, reject() {}, refs: [], suspicion: 0 };
      const reply = new Promise((resolve, reject) => Object.assign(message, { resolve, reject }));
      reply.catch(() => {}); // onRestore need not wait for it
      return [{ message, reply }];
    } catch (error) {
      this.onError(error);
      return [];
    }
  }

  /** @type {(user: StoredUser) => Login} */
  loginOf(user) {
    if (user === false) return nobody;
    return typeof user === "string" ? { user, named: true } : this.owner.socket.logins.current;
  }

  /** @type {(login: Login) => StoredUser} never returns credentials */
  nameOf(login) {
    const { current, first } = this.owner.socket.logins;
    if (login.user !== undefined) return login.named ? login.user : null;
    // A disconnect may have been a logout.
    return login !== nobody && current === first ? this.lastUser : false;
  }

  /** @returns {boolean} whether the channel can join, after it has given the stored cursor to resume */
  restoreCursor() {
    const { owner, cursor: stored } = this;
    if (!this.ready || (stored && !owner.channel.socket.isConnected())) return false;
    if (stored && owner.socket.logins.compare(this.loginOf(stored.user)) === "same") owner.cursor?.restore(stored.cursor, stored.connections);
    this.cursor = null;
    return true;
  }

  /** @returns {void} */
  identified() {
    if (!this.ready) return;
    const user = this.nameOf(this.owner.socket.logins.current);
    if (user !== this.lastUser) this.userItem.write(() => user);
    this.lastUser = user;
    this.saveMessages();
  }

  /** @returns {void} writes in a later microtask, so after the application has received the message */
  saveCursor() {
    const { owner } = this;
    this.cursorItem?.write(() => ({ user: this.nameOf(owner.login), cursor: owner.cursor?.loaded, connections: owner.cursor?.connections }));
  }

  /** @type {(options?: { removal?: boolean }) => void} */
  saveMessages({ removal = false } = {}) {
    if (!this.ready) return;
    if (removal && this.owner.outbox.queue.size > longQueue) {
      this.timer ??= setTimeout(() => this.saveMessages(), removalDelay);
      return;
    }
    clearTimeout(this.timer);
    this.timer = undefined;
    this.messagesItem.write(() => this.messages());
  }

  /** @returns {Promise<StoredMessage[] | null>} */
  async messages() {
    const stored = listOf(await this.messagesItem.read());
    const own = Array.from(this.owner.outbox.queue, ({ login, key, event, payload }) => ({
      user: this.nameOf(login), key, event, ...(payload instanceof ArrayBuffer ? { bytes: toBase64(new Uint8Array(payload)) } : { payload }),
    }));
    const keys = own.map(({ key }) => key);
    const known = new Set([...this.written, ...keys]);
    // A key stays known until the store has lost it, because a write can fail.
    this.written = new Set([...keys, ...stored.map(({ key }) => key).filter((key) => known.has(key))]);
    const all = [...stored.filter(({ key }) => !known.has(key)), ...own];
    return all.length > 0 ? all : null;
  }
}

/** @type {(value: unknown) => StoredMessage[]} */
const listOf = (value) => (Array.isArray(value) ? value.filter(Boolean) : []);

/** @type {(value: unknown) => value is StoredCursor} */
function isStoredCursor(value) {
  const { cursor, connections } = Object(value);
  return (cursor === null || typeof cursor === "string") && Array.isArray(connections);
}

/** @type {WeakMap<import("../index.js").Store, Map<string, Promise<unknown>>>} the latest task for each key that has one */
const latestTasks = new WeakMap();

/** Item is one JSON value of a store. Its writes never overlap, and those that wait become one. */
class Item {
  /**
   * @param {import("../index.js").Store} store
   * @param {string} key
   * @param {(error: unknown) => void} onError
   */
  constructor(store, key, onError) {
    this.store = store;
    this.key = key;
    this.onError = onError;
    this.next = /** @type {(() => unknown) | null} */ (null);
  }

  /** @returns {Promise<unknown>} the value after the writes that have begun, such as those of a channel that was just left; undefined after an error */
  load() {
    return this.inTurn(() => this.read().catch((error) => void this.onError(error)));
  }

  /** @returns {Promise<unknown>} null if the item is missing or damaged. An error of the store rejects, so that no write replaces an unread value. */
  async read() {
    const text = await this.store.getItem(this.key);
    try {
      return JSON.parse(text ?? "null");
    } catch (error) {
      this.onError(error);
      return null;
    }
  }

  /** @type {(value: () => unknown) => void} a value of null removes the item */
  write(value) {
    if (!this.next) void this.inTurn(() => this.flush());
    this.next = value;
  }

  /** @returns {Promise<void>} */
  async flush() {
    const { next, store, key } = this;
    this.next = null;
    try {
      const value = await next?.();
      await (value === null ? store.removeItem(key) : store.setItem(key, JSON.stringify(value)));
    } catch (error) {
      this.onError(error);
    }
  }

  /** @type {(task: () => Promise<unknown>) => Promise<unknown>} runs a task after the earlier ones of all channels for this key */
  inTurn(task) {
    const { store, key } = this;
    const tasks = latestTasks.get(store) ?? new Map();
    const turn = Promise.resolve(tasks.get(key)).then(task);
    latestTasks.set(store, tasks.set(key, turn));
    void turn.then(() => tasks.get(key) === turn && tasks.delete(key));
    return turn;
  }
}
