/** @import { PresenceEntries, PresenceEntry } from "../../index.js" */

const maxEarlyDiffs = 256; // a topic without a list never gets a state

/** PresenceList follows the presence list of a channel. It keeps the old list until a join has brought the new one. */
export class PresenceList {
  constructor() {
    /**
     * The entries by their keys. Each entry has at least one meta.
     * @type {Map<string, PresenceEntry>}
     */
    this.users = new Map();
    /**
     * The list that the application sees. Each change makes a new array, so that observers can compare identities.
     * @type {PresenceEntries}
     */
    this.entries = [];
    /**
     * The diffs that have arrived before the state of a join, or null after that state.
     * @type {unknown[] | null}
     */
    this.early = [];
  }

  /** @returns {void} */
  expectState() {
    this.early = [];
  }

  /** @returns {void} */
  clear() {
    if (this.users.size > 0 || this.entries.count !== undefined) this.entries = [];
    this.users.clear();
    this.expectState();
  }

  /** @type {(event: string, payload: unknown) => void} */
  receive(event, payload) {
    if (event === "presence_state") {
      this.users.clear();
      this.apply([{ joins: payload }, ...(this.early ?? [])]);
      this.early = null;
    } else if (event === "presence_diff" && this.early) {
      this.early = [...this.early, payload].slice(-maxEarlyDiffs);
    } else if (event === "presence_diff") {
      this.apply([payload]);
    } else if (event === "presence_count") {
      this.counted(Object(payload).count);
    }
  }

  /**
   * counted replaces the list by its count, because it is too large and gets no more diffs.
   * @type {(count: unknown) => void}
   */
  counted(count) {
    this.clear();
    // It is not enumerable, so the array still equals an empty one.
    if (Number.isSafeInteger(count)) this.entries = Object.defineProperty([], "count", { value: count });
  }

  /** @type {(diffs: unknown[]) => void} */
  apply(diffs) {
    for (const { joins, leaves } of diffs.map(Object)) {
      for (const { key, metas } of presenceEntries(joins)) this.replace(key, metas, metas);
      for (const { key, metas } of presenceEntries(leaves)) this.replace(key, metas, []);
    }
    this.entries = [...this.users.values()];
  }

  /** @type {(key: string, removed: PresenceEntry["metas"], added: PresenceEntry["metas"]) => void} */
  replace(key, removed, added) {
    const refs = new Set(removed.map(({ phx_ref }) => phx_ref));
    const known = this.users.get(key)?.metas ?? [];
    const metas = [...known.filter(({ phx_ref }) => !refs.has(phx_ref)), ...added];

    if (metas.length > 0) this.users.set(key, { key, metas });
    else this.users.delete(key);
  }
}

/**
 * A backend can publish any payload under the names of these events.
 * @type {(users: unknown) => PresenceEntry[]}
 */
function presenceEntries(users) {
  return Object.entries(Object(users)).map(([key, user]) => {
    return { key, metas: Array.isArray(user?.metas) ? user.metas.filter(Boolean) : [] };
  });
}
