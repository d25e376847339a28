import { now } from "../base/clock.js";

const longestRefillSpread = 30_000;
// A spread is a number of milliseconds within which each page loads at a random moment. This is the spread of a list
// that has lost a tenth of its items. It is longer for a smaller loss, and shorter for a larger one.
const refillSpread = 1200;
const versionCheckSpread = 5000;

/**
 * ListRefetchRules decides when the messages of a list call for a load in the background. There are two reasons:
 * - A refill: the route may return only the first items, so after a deletion it may have another item to show.
 * - A version check: a message had a lower version than the list, and the version may really have gone down.
 *
 * All pages of the topic would make such a request, so only a list that sets the option refresh makes them. Any other
 * list leaves both to its next refresh.
 */
export class ListRefetchRules {
  /**
   * @param {import("./refetcher.js").Refetcher} refetcher
   * @param {() => number} refresh returns the option refresh, or Infinity if the list does not set it
   */
  constructor(refetcher, refresh) {
    /** @private */
    this.refresh = refresh;
    /** @private */
    this.refetcher = refetcher;
    /**
     * The largest number of items that a load has returned. A limit of the route cannot be lower.
     * @private
     */
    this.largest = 0;
    /**
     * Whether the latest load returned that many. Otherwise it has left nothing out, and needs no refill.
     * @private
     */
    this.mayBeLimited = false;
    /**
     * When a lower version last caused a load.
     * @private
     */
    this.versionCheckedAt = -Infinity;
  }

  /**
   * loaded notes the number of items that a load has returned. A load that is not in the background may have used
   * another route with another limit, so the count begins again.
   * @type {(count: number, options: { background: boolean }) => void}
   */
  loaded(count, { background }) {
    this.largest = background ? Math.max(this.largest, count) : count;
    this.mayBeLimited = count === this.largest;
  }

  /**
   * planRefill takes the number of items after a message, and returns whether it has planned a load. All pages of the
   * topic lose an item at the same moment, so a small loss is spread over a longer time.
   * @type {(count: number) => boolean}
   */
  planRefill(count) {
    const missing = this.largest - count;
    if (this.refresh() === Infinity || !this.mayBeLimited || missing <= 0) return false;

    const spread = (refillSpread * this.largest) / (10 * missing);
    this.refetcher.plan(Math.min(spread, longestRefillSpread));
    return true;
  }

  /**
   * planVersionCheck follows a message with a lower version, and returns whether it has planned a load. Such a message
   * is usually just late, so the list checks at most once in each period of refresh.
   * @returns {boolean}
   */
  planVersionCheck() {
    const refresh = this.refresh();
    if (refresh === Infinity || now() - this.versionCheckedAt < refresh) return false;

    this.versionCheckedAt = now();
    this.refetcher.plan(versionCheckSpread);
    return true;
  }
}
