import { Item } from "./item.js";
import { withLock } from "./locks.js";

/** @import { Params } from "../phoenix.js" */

/** @type {(prefix: string, user: string) => string} returns the beginning of the keys that only this user has */
export const prefixOfUser = (prefix, user) => `${prefix}:@${encodeURIComponent(user)}`;

/** UnsentTopics lists the topics of which a store has unsent messages, because a store cannot list its keys. */
export class UnsentTopics {
  /**
   * @param {import("../index.js").Store} store
   * @param {string} prefix of the user
   * @param {(error: unknown) => void} report
   */
  constructor(store, prefix, report) {
    this.item = new Item(store, `${prefix}:topics`, report);
  }

  /** @returns {Promise<Map<string, Params>>} the parameters of the join for each topic */
  async read() {
    const list = await this.item.read();
    const entries = Array.isArray(list) ? list.filter((entry) => Array.isArray(entry) && entry[0]) : [];
    return new Map(entries.map(([topic, params]) => [String(topic), Object(params)]));
  }

  /** @type {(topic: string, params: Params | null) => Promise<void>} adds a topic, or removes it with null */
  set(topic, params) {
    // inTurn would report an error and hide it from the caller.
    return new Promise((resolve, reject) => {
      void this.item.inTurn(() => withLock(this.item, () => this.change(topic, params)).then(resolve, reject));
    });
  }

  /** @type {(topic: string, params: Params | null) => Promise<void>} */
  async change(topic, params) {
    const topics = await this.read();
    const before = JSON.stringify([...topics]);
    if (params) topics.set(topic, { ...params, token: undefined, access_token: undefined });
    else topics.delete(topic);
    if (JSON.stringify([...topics]) !== before) await this.item.write(topics.size > 0 ? [...topics] : null);
  }
}
