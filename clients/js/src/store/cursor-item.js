import { Item } from "./item.js";

/** @import { StoredCursor } from "./store.js" */

/**
 * A Hold keeps the cursors of one key in memory, because they have passed a message whose listener is still running.
 * @typedef {object} Hold
 * @property {StoredCursor | null} before The cursor in the store.
 * @property {unknown} latest The cursor that is written when all those listeners have succeeded.
 * @property {number} listeners The number of those that are running.
 * @property {Set<(before: StoredCursor | null) => void>} onFailure These functions are called if one of them fails.
 */

/**
 * The holds by their keys. They belong to the store, because they outlast the channel and the client.
 * @type {WeakMap<import("../../index.js").Store, Map<string, Hold>>}
 */
const holds = new WeakMap();

/**
 * CursorItem is the stored cursor of a topic. A screen can leave while its listener runs, as when the listener itself
 * closes it. The next screen must then begin behind that message, and cannot wait for the listener, which may be
 * waiting for that screen. But the store must not pass the message before it is handled. So during a hold, load and
 * save use a cursor in memory, and the store keeps the earlier one.
 */
export class CursorItem extends Item {
  /** @returns {Hold | undefined} */
  get hold() {
    return holds.get(this.store)?.get(this.key);
  }

  /** @returns {Promise<unknown>} */
  load() {
    return this.hold ? Promise.resolve(this.hold.latest) : super.load();
  }

  /** @type {(value: unknown) => void} */
  save(value) {
    if (this.hold) this.hold.latest = value;
    else super.save(value);
  }

  /**
   * holdAt keeps the store at a cursor, unless it is held at an earlier one already.
   * @param {StoredCursor | null} before
   * @returns {(succeeded: boolean) => void} takes the result of the listener
   */
  holdAt(before) {
    const ofStore = holds.get(this.store) ?? new Map();
    const hold = this.hold ?? { before, latest: before, listeners: 0, onFailure: new Set() };
    holds.set(this.store, ofStore.set(this.key, hold));
    hold.listeners++;

    return (succeeded) => {
      hold.listeners--;
      const hasFailedEarlier = this.hold !== hold;
      if (hasFailedEarlier || (succeeded && hold.listeners > 0)) return;

      ofStore.delete(this.key);
      if (succeeded) return this.save(hold.latest);
      for (const undo of hold.onFailure) undo(hold.before);
    };
  }
}
