// What queries and lists tell a page about their state.

import { callListener, describeThrown } from "../base/callback.js";
import { soon } from "../base/microtask.js";
import { subscribe } from "../channel/screen.js";

/** @import * as api from "../../index.js" */
/** @import { Connection } from "../connection/connection.js" */

export const notConnected = "not connected";
export const catchingUp = "catching up";

/**
 * rejectionOf returns the first of these problems, or null: a closed channel, a refused connection, or a rejected join.
 * It returns the edge's own error if that has a reason.
 * @type {(connection: Connection, channels: Pick<api.SkeinChannel, "state" | "error">[]) => unknown}
 */
export function rejectionOf(connection, channels) {
  const closed = channels.find(({ state }) => state === "closed");
  if (closed) return closed.error?.reason ? closed.error : "channel closed";

  if (connection.identity.refusal !== null) return connection.identity.refusal;

  // Without a connection, the error of a join is old news.
  const rejected = connection.isOpen && channels.find(({ error }) => error);
  if (!rejected) return null;
  return rejected.error?.reason ? rejected.error : "rejected";
}

/**
 * errorOf turns a cause into the error that a page sees, which always has a text in the field reason. The cause can be
 * a text, an error of the edge, or anything that a load has thrown.
 * @type {(cause: unknown) => api.ListError}
 */
function errorOf(cause) {
  const fields = typeof cause === "object" ? Object(cause) : {};
  const reason = describeThrown(fields.reason || fields.message || cause);
  if (reason === fields.reason) return fields; // it has the right form already

  /** @type {{ reason: string, status?: number, cause?: unknown }} */
  const error = { reason };
  if (typeof fields.status === "number") error.status = fields.status;
  if (reason !== cause) error.cause = cause;
  return error;
}

/**
 * StatusReporter gives a query or a list its status and its error, and calls the listeners of onChange. It derives
 * both from the subject at each read, so they cannot be out of date.
 *
 * The status is "loading" until there is data. After that, it is "stale" while there is a cause, and else "current".
 */
export class StatusReporter {
  /**
   * @param {object} subject the query or the list
   * @param {boolean} subject.hasLoaded
   * @param {() => unknown} subject.cause returns why the data may differ from the backend's, or null
   * @param {unknown} subject.refusal is the error with which the route has refused a load, or null. While it is set,
   *   every error carries the HTTP status of that refusal.
   * @param {unknown} subject.data
   * @param {(error: unknown) => void} subject.report
   */
  constructor(subject) {
    /** @private */
    this.subject = subject;
    /**
     * The latest error, which keeps its identity for as long as its reason and its status are the same.
     * @private
     * @type {api.ListError | null}
     */
    this.latest = null;
    /**
     * Each listener with the status, error and data of its latest call.
     * @private
     * @type {Set<{ listener: () => unknown, seen: { status?: string, error?: unknown, data?: unknown } }>}
     */
    this.listeners = new Set();
  }

  /** @returns {api.ListStatus} */
  get status() {
    if (!this.subject.hasLoaded) return "loading";
    return this.subject.cause() === null ? "current" : "stale";
  }

  /** @returns {api.ListError | null} */
  get error() {
    const cause = this.subject.cause();
    if (cause === null) return null;

    // A page hides its data when it sees the status of a refusal, so that status stays through later problems.
    const error = errorOf(cause);
    const { status } = Object(this.subject.refusal ?? error);

    const isSame = error.reason === this.latest?.reason && status === this.latest.status;
    if (!isSame) this.latest = status === error.status ? error : { ...error, status };
    return this.latest;
  }

  /**
   * onChange adds a listener, whose first call follows in a microtask. It returns a function that removes the listener.
   * @type {(listener: () => unknown) => () => void}
   */
  onChange(listener) {
    if (typeof listener !== "function") throw new TypeError("onChange: the listener must be a function");
    this.notifySoon();
    return subscribe(this.listeners, { listener, seen: {} });
  }

  /**
   * notifySoon reports a new status without a timer, because a page that the user leaves runs none.
   * @returns {void}
   */
  notifySoon() {
    soon(() => this.notify({ statusOnly: true }));
  }

  /**
   * notify calls each listener that has yet to see the status, the error or the data. With statusOnly, new data alone
   * causes no call.
   * @type {(options?: { statusOnly?: boolean }) => void}
   */
  notify({ statusOnly } = {}) {
    const { subject } = this;
    for (const entry of [...this.listeners]) {
      const { status, error } = this;
      if (!this.listeners.has(entry)) continue; // an earlier listener has removed it

      const { seen } = entry;
      const knowsStatus = status === seen.status && error === seen.error;
      if (knowsStatus && (statusOnly || Object.is(subject.data, seen.data))) continue;

      entry.seen = { status, error, data: subject.data };
      callListener(subject.report, entry.listener);
    }
  }

  /** @returns {void} */
  close() {
    this.listeners.clear();
  }
}
