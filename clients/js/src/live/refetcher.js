import { usualTimeLimit, tooSlow } from "../base/callback.js";
import { now } from "../base/clock.js";
import { pageIsHidden, watchDevice } from "../base/device.js";
import { TimeLimit } from "../base/time-limit.js";
import { Reloads } from "./reloads.js";
import { LoadSchedule } from "./schedule.js";
import { catchingUp } from "./status.js";

/**
 * RefetchTarget is the query or the list whose data a Refetcher keeps fresh.
 * @typedef {object} RefetchTarget
 * @property {() => string} name names the load in an error
 * @property {() => number} refresh returns the milliseconds between two loads without a change
 * @property {() => "now" | "soon" | "never"} mayLoad says whether a load may begin. With "soon", the load waits a few
 *   seconds for "now", and then begins anyway.
 * @property {(signal: AbortSignal) => Promise<() => void>} load returns a function that shows the result, or throws
 * @property {() => boolean} [withholdsResult] says whether the result of the running or the latest load could not be
 *   shown at present. Another load is then due, and takes its place as soon as mayLoad allows.
 * @property {() => void} onChange is called whenever the status or the data may have changed, and calls update
 * @property {(error: unknown) => void} report receives the error of each failed load
 *
 * @typedef {object} RunningLoad has its times in milliseconds, on the clock of the function now
 * @property {AbortController | undefined} controller is undefined on a platform without that class
 * @property {number} began is when the load began
 * @property {number} limit is how long it may take
 * @property {number} outdatedAt is the time since which the page has needed it
 */

// A page is stale if it has needed a load for this long.
const toleratedLag = 6000;
// On a topic that changes all the time, a page that has fallen behind is current again after this many prompt loads.
const promptLoads = 3;
// A load is prompt if it ends within this time after the page needed it.
const promptLag = 4000;
// A load that may begin "soon" waits this long for the permission "now".
const connectionWait = 3000;
// No timer is longer than this. Timers stop while a device sleeps, and no event is certain to report its end.
const clockCheck = 5000;
// The time limit of a load doubles up to this.
const longestRefetch = 320_000;

/**
 * Refetcher runs the loads of a query or a list when its LoadSchedule says so, and knows whether the page has fallen
 * behind. The methods changed, plan and request only note a wish. Only update begins a load, or sets the timer.
 *
 * Its states are:
 * - idle: no load is due, the tab is hidden, or the target allows none.
 * - waiting: a load is due, but has only the permission "soon". waitingSince is set.
 * - running: running is set, until the load succeeds, fails, times out or is aborted.
 *
 * Invariant: at most one load counts. The result of a load that is no longer in running is ignored.
 */
export class Refetcher {
  /** @param {RefetchTarget} target */
  constructor(target) {
    /** @private */
    this.target = target;
    /** @private */
    this.schedule = new LoadSchedule();
    /** @private */
    this.reloads = new Reloads();
    /**
     * The load whose result counts, or null.
     * @private
     * @type {RunningLoad | null}
     */
    this.running = null;
    /**
     * The error of the latest load until one succeeds, or null.
     * @type {unknown}
     */
    this.error = null;
    /**
     * How many more loads must be prompt before the page stops being stale.
     * @private
     */
    this.loadsToCatchUp = 0;
    /**
     * The time limit of a load, which doubles after each timeout.
     * @private
     */
    this.timeLimit = new TimeLimit(longestRefetch);
    /**
     * The duration of the latest successful load. A route that is always slow gets more time from the start.
     * @private
     */
    this.duration = 0;
    /**
     * Since when a load that is due has waited for the target, or null.
     * @private
     * @type {number | null}
     */
    this.waitingSince = null;
    /**
     * The timer of the next update.
     * @private
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
    /**
     * This function removes the listeners of the device's events. It is null while the target may not load.
     * @private
     * @type {(() => void) | null}
     */
    this.unwatch = null;
  }

  /**
   * The reason "catching up" if the page has needed a load for too long, or null.
   * @returns {string | null}
   */
  get lag() {
    const isRecovering = this.loadsToCatchUp > 0 && !this.isCalm;
    return isRecovering || now() >= this.staleAt() ? catchingUp : null;
  }

  /**
   * Whether the wait for the permission "now" is over, so that a load with the permission "soon" begins at once.
   * @returns {boolean}
   */
  get hasWaited() {
    return this.waitingSince !== null && now() >= this.waitingSince + connectionWait;
  }

  /**
   * changed asks for a load that begins later than now, with the pauses that protect the app. It returns whether the
   * target must call update. That is only so for the first change, because further ones do not hasten the load.
   * @param {number} [delay] postpones the load by this many further milliseconds
   * @returns {boolean}
   */
  changed(delay) {
    const isFirst = !this.schedule.hasChanges;
    if (this.isCalm) this.loadsToCatchUp = 0;
    this.schedule.changed(now(), delay);
    return isFirst;
  }

  /**
   * plan asks for a load at a random moment within some milliseconds.
   * @type {(spread: number) => void}
   */
  plan(spread) {
    this.schedule.plan(now(), spread);
  }

  /**
   * request asks for a load without a pause. It follows one that is running.
   * @returns {void}
   */
  request() {
    this.schedule.request(now());
  }

  /**
   * reload is like request. Its promise resolves when that load has ended, or an update finds that it cannot begin.
   * @returns {Promise<boolean>}
   */
  reload() {
    this.request();
    return this.reloads.add();
  }

  /**
   * reconnected shortens the pause after failed loads, because the network may have caused them.
   * @returns {void}
   */
  reconnected() {
    this.schedule.reconnected(now());
  }

  /**
   * abort gives up a running load, whose result is not wanted any more. Another one takes its place.
   * @returns {void}
   */
  abort() {
    const { running } = this;
    if (!running) return;
    this.running = null;
    this.schedule.request(running.outdatedAt);
    running.controller?.abort();
  }

  /**
   * reset forgets the schedule and the failures. It follows a load that the target has run itself, or a change of the
   * route or the user.
   * @returns {void}
   */
  reset() {
    this.abort();
    this.schedule = new LoadSchedule();
    this.schedule.succeeded(now(), null);
    this.error = null;
    this.loadsToCatchUp = 0;
  }

  /**
   * update begins a load that is due, and sets the timer. The target calls it after each of its own changes.
   * @returns {void}
   */
  update() {
    const permission = this.target.mayLoad();
    const time = now();
    clearTimeout(this.timer);
    this.watch(permission !== "never");

    if (this.running && time >= this.running.began + this.running.limit) this.timeOut(this.running);

    if (this.hasRoom && permission !== "never") {
      const start = this.planStart(permission, time);
      if (time >= start) {
        this.abort();
        void this.run();
      }
    }

    if (permission === "never" || pageIsHidden()) {
      this.reloads.noLoadCanBegin();
      if (!this.running) this.reloads.loadEnded({ succeeded: false }); // it was aborted, and none takes its place
    }

    // An early load uses up its permission, and does not interrupt the wait of the usual one.
    const nextPermission = this.target.mayLoad();
    if (nextPermission !== "soon") this.waitingSince = null;
    this.setTimer(nextPermission, time);
  }

  /**
   * setTimer plans an update for the next moment at which a load begins or times out, or at which lag changes.
   * @private
   * @type {(permission: "now" | "soon" | "never", time: number) => void}
   */
  setTimer(permission, time) {
    const times = [];
    if (this.running) times.push(this.running.began + this.running.limit);
    if (permission !== "never") {
      if (this.hasRoom) times.push(this.planStart(permission, time));
      if (this.staleAt() > time) times.push(this.staleAt());
    }
    if (this.loadsToCatchUp > 0 && this.schedule.calmAt > time) times.push(this.schedule.calmAt);

    const delay = Math.max(Math.ceil(Math.min(...times) - time), 0);
    clearTimeout(this.timer); // a function of the page may have called update meanwhile
    if (delay < Infinity) this.timer = setTimeout(() => this.target.onChange(), Math.min(delay, clockCheck));
  }

  /**
   * Whether the running or the latest load gives the page nothing to show. A failed one keeps its pause instead.
   * @private
   * @returns {boolean}
   */
  get needsReplacement() {
    return this.error === null && Boolean(this.target.withholdsResult?.());
  }

  /**
   * Whether no running load stands in the way of another one.
   * @private
   * @returns {boolean}
   */
  get hasRoom() {
    return !this.running || this.needsReplacement;
  }

  /**
   * Whether the page has shown all changes, and no burst of them is going on.
   * @private
   * @returns {boolean}
   */
  get isCalm() {
    const { running, schedule } = this;
    return !schedule.hasChanges && !running && now() >= schedule.calmAt;
  }

  /**
   * planStart returns when the next load may begin. If a load is due but may only begin "soon", it starts that wait.
   * @private
   * @type {(permission: "now" | "soon", time: number) => number}
   */
  planStart(permission, time) {
    if (pageIsHidden()) return Infinity;

    const due = this.needsReplacement ? time : this.schedule.dueAt(this.target.refresh());
    if (permission === "now" || due > time) return due;

    this.waitingSince ??= time;
    return this.waitingSince + connectionWait;
  }

  /**
   * staleAt returns when the page becomes stale, unless a load succeeds before.
   * @private
   * @returns {number}
   */
  staleAt() {
    const outdatedAt = this.schedule.outdatedAt(this.target.refresh());
    return Math.min(outdatedAt, this.running?.outdatedAt ?? Infinity) + toleratedLag;
  }

  /**
   * watch starts or stops listening to the device. When a hidden or sleeping page wakes, it makes up for the loads that
   * it has missed.
   * @private
   * @type {(wanted: boolean) => void}
   */
  watch(wanted) {
    if (!wanted) {
      this.unwatch?.();
      this.unwatch = null;
      return;
    }

    const wake = () => {
      this.waitingSince = null; // the connection gets a new chance to show who is logged in
      this.target.onChange();
    };
    this.unwatch ??= watchDevice({ wake, offline() {}, suspend() {} });
  }

  /**
   * run makes one load, and shows its result unless the load was aborted or has timed out meanwhile.
   * @private
   * @returns {Promise<void>}
   */
  async run() {
    const began = now();
    if (this.isCalm) this.loadsToCatchUp = 0;

    const running = {
      controller: globalThis.AbortController && new AbortController(),
      began,
      limit: this.timeLimit.limit(Math.max(usualTimeLimit, 2 * this.duration)),
      outdatedAt: Math.min(this.schedule.outdatedAt(this.target.refresh()), began),
    };
    this.running = running;
    this.schedule.began(began);
    this.reloads.loadBegan();

    try {
      const show = await this.target.load(running.controller?.signal);
      if (running !== this.running) return;
      show();
      this.succeeded(running);
    } catch (error) {
      if (running !== this.running) return;
      this.failed(running, error ?? new Error(`${this.target.name()} failed`));
    }
    this.target.onChange();
  }

  /**
   * @private
   * @type {(running: RunningLoad) => void}
   */
  succeeded(running) {
    const time = now();
    const duration = durationOf(running, time);
    this.running = this.error = null;
    this.reloads.loadEnded({ succeeded: true });
    this.duration = duration ?? 0;
    this.timeLimit.succeeded();

    // The result of a load that has spanned a sleep is as old as its beginning.
    this.schedule.succeeded(duration === null ? running.began : time, duration);

    // A page that has fallen behind must meet a stricter limit, so that its status does not flicker.
    const allowedLag = this.loadsToCatchUp > 0 ? promptLag : toleratedLag;
    const wasLate = time - running.outdatedAt >= allowedLag;
    this.loadsToCatchUp = wasLate ? promptLoads : Math.max(this.loadsToCatchUp - 1, 0);
    if (this.isCalm) this.loadsToCatchUp = 0;
  }

  /**
   * @private
   * @type {(running: RunningLoad, error: unknown) => void}
   */
  failed(running, error) {
    const time = now();
    this.running = null;
    this.error = error;
    this.reloads.loadEnded({ succeeded: false });
    this.schedule.failed(time, durationOf(running, time), error);
    this.target.report(error);
  }

  /**
   * @private
   * @type {(running: RunningLoad) => void}
   */
  timeOut(running) {
    this.timeLimit.timedOut();
    this.failed(running, tooSlow(this.target.name(), running.limit));
    running.controller?.abort();
  }
}

/**
 * durationOf returns how long a load has taken. It returns null for a load that has far outlasted its limit, because
 * its page must have been frozen.
 * @type {(running: RunningLoad, time: number) => number | null}
 */
function durationOf({ began, limit }, time) {
  return time - began > limit + clockCheck ? null : time - began;
}
