/** @import { PresenceEntries, PresenceEntry } from "../../index.js" */

// Diffs that arrive before presence_state are kept until it comes. They need a bound, because a topic without a
// presence list never gets that event.
const maxEarlyDiffs = 256;

/**
 * PresenceList follows the presence list of a channel, from the events presence_state and presence_diff.
 *
 * After each join it waits for the state. Meanwhile it keeps showing the old list, and collects the diffs in early.
 * Once the state has arrived, early is null, and each diff applies at once.
 */
export class PresenceList {
  constructor() {
    /**
     * The entries by their keys. Each entry has at least one meta, which describes one presence of that user, such as a
     * tab.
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

  /**
   * expectState begins the wait for the state of a new join.
   * @returns {void}
   */
  expectState() {
    this.early = [];
  }

  /**
   * clear empties the list. A list that is empty already keeps its identity.
   * @returns {void}
   */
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
    } else if (event === "presence_diff") {
      if (this.early) this.early = [...this.early, payload].slice(-maxEarlyDiffs);
      else this.apply([payload]);
    } else if (event === "presence_count") {
      this.counted(Object(payload).count);
    }
  }

  /**
   * counted replaces the list by its count. The edge sends a count for a list that is too large, and no more diffs.
   * @type {(count: unknown) => void}
   */
  counted(count) {
    this.clear();

    // The property is not enumerable, so the array still equals an empty one.
    if (Number.isSafeInteger(count)) this.entries = Object.defineProperty([], "count", { value: count });
  }

  /**
   * apply adds the joins of each diff, and removes its leaves. A join replaces a known meta with the same phx_ref.
   * @type {(diffs: unknown[]) => void}
   */
  apply(diffs) {
    for (const { joins, leaves } of diffs.map(Object)) {
      for (const { key, metas } of presenceEntries(joins)) this.replace(key, metas, metas);
      for (const { key, metas } of presenceEntries(leaves)) this.replace(key, metas, []);
    }
    this.entries = [...this.users.values()];
  }

  /**
   * replace removes some metas from the entry of a key, and adds others.
   * @type {(key: string, removed: PresenceEntry["metas"], added: PresenceEntry["metas"]) => void}
   */
  replace(key, removed, added) {
    const refs = new Set(removed.map(({ phx_ref }) => phx_ref));
    const known = this.users.get(key)?.metas ?? [];
    const metas = [...known.filter(({ phx_ref }) => !refs.has(phx_ref)), ...added];

    if (metas.length > 0) this.users.set(key, { key, metas });
    else this.users.delete(key);
  }
}

/**
 * presenceEntries reads the users of a state or a diff. It accepts any value, because a backend can publish any payload
 * under the names of these events.
 * @type {(users: unknown) => PresenceEntry[]}
 */
function presenceEntries(users) {
  return Object.entries(Object(users)).map(([key, user]) => {
    return { key, metas: Array.isArray(user?.metas) ? user.metas.filter(Boolean) : [] };
  });
}
