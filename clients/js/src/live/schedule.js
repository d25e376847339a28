// When a query or a list fetches its data again. This file only calculates: it has no timer and reads no clock.

import { Crowd, Places, normalVariation } from "./crowd.js";
import { isRefusal } from "./refusal.js";

// All pages of a topic receive a change at the same moment, so each one waits a random part of this time.
const changeSpread = 1200;
// With this many recent changes, a topic counts as fully busy.
const busyChanges = 6;
// A change counts as recent for about as long as the pause between two loads, within these limits. So the pages of a
// slow app also back off from a moderately busy topic. The upper limit keeps a page on a poor network from taking
// occasional changes for a busy topic.
const shortestRecency = 3000;
const longestRecency = 15_000;
// Changes that arrive this close together, such as those of one transaction in several topics, count for less.
const simultaneous = 20;
const simultaneousWeight = 0.2;
// The rest is the pause between two loads on a fully busy topic. It stays within these limits.
const shortestRest = 2000;
const longestRest = 40_000;
// A page of a busy topic rests this many times as long as its loads take.
const restPerLoad = 3;
// The schedule remembers this many loads. One slow load among them may be chance, but two are a sign of overload, even
// if a cache has made all the loads between them fast.
const rememberedLoads = 60;
// After this long without a change, the other pages may have gone, so the schedule forgets what it knows of them.
const crowdMemory = 600_000;
// The longest pauses after a failed load, after a refused one, and for the header Retry-After.
const longestRetry = 10_000;
const longestRetryAfterRefusal = 60_000;
const longestRetryAfter = 600_000;

/**
 * A PastLoad has the duration of a load, and that of the fastest load before it. The difference counts as time in a
 * queue at the app, so the second value is never updated. Otherwise, the first fast load after a slow start would turn
 * all earlier ones into time in a queue, and slow the page down just when its app has recovered.
 * @typedef {{duration: number, fastest: number}} PastLoad
 */

/**
 * LoadSchedule decides when the next load is due. A page cannot know how many other pages share its topic, so it takes
 * slow and failed loads as signs of an overloaded app. They slow it down only as far as the topic is busy, or as its
 * Crowd has found that the loads of the pages queue up at the app.
 *
 * The method dueAt combines these times:
 * - wantedAt: this page's random turn after a change, so that the pages of a topic do not load together.
 * - restedAt: the end of the pause after the previous load. It is longer if the topic is busy or the app is slow.
 * - refreshAt: the regular load that needs no change.
 * - retryAt: the end of the backoff after a failed load.
 *
 * The caller reports each wish with changed, plan or request, and each load with began, and then succeeded or failed.
 * All times are in milliseconds, and Infinity means never.
 */
export class LoadSchedule {
  constructor() {
    /**
     * The number of recent changes at the time of the latest one. Each counts less as it gets older.
     * @private
     */
    this.recentChanges = 0;
    /**
     * When the latest change or plan was counted.
     * @private
     */
    this.latestChangeAt = -Infinity;
    /**
     * The time of the first change since the latest load began.
     * @private
     */
    this.changedAt = Infinity;
    /**
     * The time by which a load should begin even without a change.
     * @private
     */
    this.plannedAt = Infinity;
    /**
     * Whether the page has asked for a load, which skips every pause.
     * @private
     */
    this.isRequested = false;
    /**
     * When the latest load ended. No refresh is due before the first one has.
     * @private
     */
    this.endedAt = Infinity;
    /**
     * The part of the pause that slow loads have caused.
     * @private
     */
    this.slowdown = 0;
    /**
     * The duration of the fastest successful load.
     * @private
     */
    this.fastest = Infinity;
    /**
     * The latest loads, oldest first.
     * @private
     * @type {PastLoad[]}
     */
    this.pastLoads = [];
    /**
     * The part of the pause that failed loads have caused. It doubles with a failure, and shrinks slowly.
     * @private
     */
    this.penalty = 0;
    /**
     * Whether the latest failure seems to be an outage, because it was slow or followed another one. A single quick
     * failure suggests an overloaded app that rejects some of its requests.
     * @private
     */
    this.wasOutage = false;
    /**
     * The number of failed loads in a row.
     * @private
     */
    this.failures = 0;
    /**
     * Whether the latest load had a status such as 404, which says nothing about the app's health.
     * @private
     */
    this.wasRefused = false;
    /**
     * The time that the app has named with Retry-After.
     * @private
     */
    this.notBefore = -Infinity;
    /** @private */
    this.places = new Places();
    /**
     * This page's place: a random number from 0 to 1 that says how late it loads among all pages of the topic. Each
     * load draws a new one.
     * @private
     */
    this.random = this.places.draw();
    /**
     * The place of the latest load, or null unless it began at that place after a change.
     * @private
     * @type {number | null}
     */
    this.placeOfLoad = null;
    /** @private */
    this.crowd = new Crowd();
  }

  /**
   * Whether a change has arrived since the latest load began.
   * @returns {boolean}
   */
  get hasChanges() {
    return this.changedAt < Infinity;
  }

  /**
   * How busy the topic was at its latest change, from 0 for a single change to 1.
   * @returns {number}
   */
  get busyness() {
    return Math.max(this.recentChanges - 1, 0) / (busyChanges - 1);
  }

  /** @returns {boolean} */
  get isBusy() {
    return this.busyness >= 0.5;
  }

  /**
   * When a busy topic counts as calm again, unless it has another change.
   * @returns {number}
   */
  get calmAt() {
    return this.isBusy ? this.latestChangeAt + changeSpread : -Infinity;
  }

  /**
   * dueAt returns the time of the next load.
   * @param {number} refresh
   * @returns {number}
   */
  dueAt(refresh) {
    if (this.isRequested) return -Infinity;

    // A change waits for the end of the pause, but a refresh does not.
    const regular = Math.min(Math.max(this.wantedAt, this.restedAt), this.refreshAt(refresh));
    if (this.failures === 0) return regular;

    // A change can end a refusal, as when the missing row is created, so it can hasten the retry. It cannot repair a
    // failing app, so there the later time counts.
    let due = this.retryAt;
    if (this.wasRefused) due = Math.min(due, regular);
    else if (this.hasChanges) due = Math.max(due, regular);
    return Math.max(due, this.notBefore);
  }

  /**
   * outdatedAt returns the time from which the page needs a load that has yet to begin.
   * @param {number} refresh
   * @returns {number}
   */
  outdatedAt(refresh) {
    return Math.min(this.changedAt, this.plannedAt, this.refreshAt(refresh));
  }

  /**
   * changed notes a change of the topic. The delay postpones the load for this change.
   * @type {(time: number, delay?: number) => void}
   */
  changed(time, delay = 0) {
    if (this.isRequested) return; // that load begins later than now, and covers the change

    if (time - this.latestChangeAt > crowdMemory) this.crowd = new Crowd();
    this.count(time);
    this.changedAt = Math.min(this.changedAt, time + delay);
  }

  /**
   * plan asks for a load at a random moment within the spread, which is at least that of a change.
   * It counts as a change, so plans that follow each other get the pauses of a busy topic.
   * @type {(time: number, spread: number) => void}
   */
  plan(time, spread) {
    this.count(time);
    this.plannedAt = Math.min(this.plannedAt, time + this.random * Math.max(spread, changeSpread));
  }

  /**
   * request asks for a load without any pause.
   * @type {(time: number) => void}
   */
  request(time) {
    this.isRequested = true;
    this.plannedAt = Math.min(this.plannedAt, time);
  }

  /**
   * reconnected shortens the pause after failures, because the network may have caused them.
   * @type {(time: number) => void}
   */
  reconnected(time) {
    if (this.failures === 0) return;
    this.failures = 1;
    this.endedAt = time;
  }

  /**
   * began notes the beginning of a load, which covers all earlier wishes, and draws the place of the next one.
   * @type {(time: number) => void}
   */
  began(time) {
    // A pause, a hidden tab or a request of the page can move a load away from those of the other pages.
    const isPunctual = time >= this.turnAt && time < this.turnAt + changeSpread;
    const isInTurn = isPunctual && this.restedAt <= this.turnAt && !this.isRequested;
    this.placeOfLoad = isInTurn ? this.random : null;

    // Places come in rounds of an early, a middle and a late one, so that the Crowd can compare their loads. Only a
    // load after a change tells it anything, so only such a load uses up a place.
    if (this.hasChanges) this.places.used();
    // A busy topic needs independent places. Rounds would even out the pauses, and so keep the pages in step.
    if (this.isBusy) this.places = new Places();

    this.changedAt = this.plannedAt = this.endedAt = Infinity;
    this.isRequested = false;
    this.random = this.places.draw();
  }

  /**
   * succeeded notes the end of a successful load. The duration is null if it says nothing about the app's speed.
   * @type {(time: number, duration: number | null) => void}
   */
  succeeded(time, duration) {
    this.failures = 0;
    this.penalty *= 0.95;

    // The first load says little, because it competes with the rest of the page, and finds all caches empty.
    this.ended(time, this.fastest === Infinity ? null : duration);
    this.fastest = Math.min(this.fastest, duration ?? Infinity);

    const place = this.placeOfLoad;
    if (place !== null && duration !== null) this.crowd.loaded({ place, duration }, this.fastest, this.usualSpread);
  }

  /**
   * failed notes the end of a failed load. A refusal, such as 404, is no sign of an overloaded app.
   * @type {(time: number, duration: number | null, error: unknown) => void}
   */
  failed(time, duration, error) {
    const { retry_after_ms: retryAfter } = Object(error);
    this.failures++;
    this.wasRefused = isRefusal(error);

    if (!this.wasRefused) {
      this.wasOutage = this.failures > 1 || (duration ?? 0) > shortestRest;
      // Failures in a row count once, so that an outage does not slow the page down after its end.
      if (this.failures === 1) this.penalty = Math.min(2 * this.penalty + shortestRest, longestRest);
    }

    this.notBefore = time;
    if (retryAfter > 0) this.notBefore += Math.min(retryAfter, longestRetryAfter) * (1 + this.random / 4);
    this.ended(time, duration);
  }

  /**
   * The average pause between two loads on a fully busy topic.
   * @private
   * @returns {number}
   */
  get rest() {
    // An outage that has ended must not slow the page down. The penalty of a single outage falls below shortestRest
    // with the first successful load, and is ignored from then on.
    const hasOutageEnded = this.wasOutage && this.penalty < shortestRest;
    const penalty = hasOutageEnded ? 0 : this.penalty;
    return Math.min(shortestRest + this.slowdown + penalty, longestRest);
  }

  /**
   * ended notes the end of any load, and derives the slowdown from the durations of the latest ones.
   * @private
   * @type {(time: number, duration: number | null) => void}
   */
  ended(time, duration) {
    this.endedAt = time;
    if (duration === null) return;
    this.pastLoads = [...this.pastLoads, { duration, fastest: this.fastest }].slice(-rememberedLoads);
    this.slowdown = slowdownAfter(withoutSingleStall(this.pastLoads));
  }

  /**
   * count adds a change to recentChanges, in which the earlier ones fade exponentially.
   * @private
   * @type {(time: number) => void}
   */
  count(time) {
    const gap = time - this.latestChangeAt;
    const weight = gap < simultaneous ? simultaneousWeight : 1;
    const recency = Math.min(Math.max(this.rest, shortestRecency), longestRecency);
    const earlier = this.recentChanges * Math.exp(-gap / recency);
    this.recentChanges = Math.min(earlier + weight, busyChanges);
    this.latestChangeAt = time;
  }

  /**
   * When changes and plans would cause a load if there were no pause.
   * @private
   * @returns {number}
   */
  get wantedAt() {
    return Math.min(this.turnAt, this.plannedAt);
  }

  /**
   * This page's moment among all those that have received a change.
   * @private
   * @returns {number}
   */
  get turnAt() {
    return this.changedAt + this.crowd.delayAt(this.random, this.usualSpread);
  }

  /**
   * The time within which the pages load after a change, unless they have found a queue. It grows up to twofold on a
   * busy topic, even before any page has seen a slow load.
   * @private
   * @returns {number}
   */
  get usualSpread() {
    return changeSpread * (1 + this.busyness);
  }

  /**
   * The end of the pause after the latest load.
   * @private
   * @returns {number}
   */
  get restedAt() {
    if (this.endedAt === Infinity) return -Infinity;

    // The square root lets most of the shortest rest apply even on a slightly busy topic. The square lets the extra
    // pause for a slow app apply only on a really busy one. A few changes after one slow load are no reason for a long
    // pause.
    const pause = Math.sqrt(this.busyness) * shortestRest + this.busyness ** 2 * (this.rest - shortestRest);
    return this.endedAt + pause * (0.7 + 0.6 * this.random);
  }

  /**
   * The end of the pause after a failed load. It doubles with each failure in a row.
   * @private
   * @returns {number}
   */
  get retryAt() {
    const longest = this.wasRefused ? longestRetryAfterRefusal : longestRetry;
    return this.endedAt + Math.min(500 * 2 ** this.failures, longest) * (0.5 + this.random / 2);
  }

  /**
   * refreshAt returns the time of the next refresh. It is up to 10% late, so that the pages drift apart.
   * @private
   * @type {(refresh: number) => number}
   */
  refreshAt(refresh) {
    return this.endedAt + refresh * (1 + this.random / 10);
  }
}

/**
 * withoutSingleStall keeps one slow load from slowing the page down for long. Once another load has followed it, the
 * slowest load counts as no slower than the second slowest. A later slow load makes it count again, because a cache or
 * a healthy replica can serve most requests of an overloaded app.
 * @type {(loads: PastLoad[]) => PastLoad[]}
 */
function withoutSingleStall(loads) {
  const [, secondSlowest] = [...loads].sort((a, b) => b.duration - a.duration);
  if (!secondSlowest) return loads;

  const hasStalledTwice = pauseFor(secondSlowest) >= longestRest;
  if (hasStalledTwice) return loads;

  const limit = Math.max(secondSlowest.duration, loads[loads.length - 1].duration);
  return loads.map((load) => ({ ...load, duration: Math.min(load.duration, limit) }));
}

/**
 * slowdownAfter returns the pause that a series of loads asks for.
 * @type {(loads: PastLoad[]) => number}
 */
function slowdownAfter(loads) {
  let slowdown = 0;
  for (const load of loads) {
    // The pause moves in limited steps towards the one that the load asks for, so that the pages do not swing together.
    const lowest = 0.8 * slowdown;
    const highest = slowdown + restPerLoad * load.duration;
    slowdown = Math.min(Math.max(pauseFor(load), lowest), highest, longestRest);
  }
  return slowdown;
}

/**
 * pauseFor counts time in a queue quadratically: half a second of it asks for a pause of 10 s, and a second for 40 s.
 * @type {(load: PastLoad) => number}
 */
function pauseFor({ duration, fastest }) {
  const queued = Math.max(duration - fastest - normalVariation, 0);
  return restPerLoad * duration + queued ** 2 / 25;
}
