// What queries and lists tell a page about their state.

import { callListener, describeThrown } from "../base/callback.js";
import { subscribe } from "../channel/screen.js";

/** @import * as api from "../../index.js" */
/** @import { Connection } from "../connection/connection.js" */

export const notConnected = "not connected";
export const catchingUp = "catching up";

/**
 * rejectionOf returns why the server has refused the connection, or has rejected or closed one of the channels.
 * @type {(connection: Connection, channels: Pick<api.SkeinChannel, "state" | "error">[]) => unknown}
 */
export function rejectionOf(connection, channels) {
  const closed = channels.find(({ state }) => state === "closed");
  if (closed) return closed.error?.reason ? closed.error : "channel closed";
  if (connection.identity.refusal !== null) return connection.identity.refusal;
  const rejected = connection.isOpen && channels.find(({ error }) => error);
  if (!rejected) return null;
  return rejected.error?.reason ? rejected.error : "rejected";
}

/** StatusReporter turns the cause of a problem into status and error, and calls the listeners of onChange. */
export class StatusReporter {
  /**
   * @param {object} subject
   * @param {() => boolean} subject.hasLoaded
   * @param {() => unknown} subject.cause returns why the data may differ from the backend's, or null
   * @param {() => unknown} subject.refusal returns the route's refusal, whose status is part of every error, or null
   * @param {() => unknown} subject.data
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
     * @type {Set<{ listener: () => unknown, seen: unknown[] }>}
     */
    this.listeners = new Set();
  }

  /** @returns {api.ListStatus} */
  get status() {
    if (!this.subject.hasLoaded()) return "loading";
    return this.subject.cause() === null ? "current" : "stale";
  }

  /** @returns {api.ListError | null} */
  get error() {
    const cause = this.subject.cause();
    if (cause === null) return null;
    const fields = typeof cause === "object" ? Object(cause) : {};
    const reason = describeThrown(fields.reason || fields.message || cause);
    const own = { reason, ...(typeof fields.status === "number" && { status: fields.status }) };
    const error = reason === fields.reason ? fields : { ...own, ...(reason !== cause && { cause }) };
    const { status } = Object(this.subject.refusal() ?? error);
    if (reason === this.latest?.reason && status === this.latest.status) return this.latest;
    this.latest = status === error.status ? error : { ...error, status };
    return this.latest;
  }

  /** @type {(listener: () => unknown) => () => void} */
  onChange(listener) {
    if (typeof listener !== "function") throw new TypeError("onChange: the listener must be a function");
    this.notifySoon();
    return subscribe(this.listeners, { listener, seen: [] });
  }

  /**
   * notifySoon reports a new status without a timer, because a page that the user leaves runs none.
   * @returns {void}
   */
  notifySoon() {
    void Promise.resolve().then(() => this.notify({ statusOnly: true }));
  }

  /**
   * notify calls the listeners that have yet to see something.
   * @type {(options: { statusOnly: boolean }) => void}
   */
  notify({ statusOnly }) {
    const { data, report } = this.subject;
    for (const entry of [...this.listeners]) {
      const { status, error } = this;
      if (!this.listeners.has(entry)) continue;
      const hasStatus = status === entry.seen[0] && error === entry.seen[1];
      if (hasStatus && (statusOnly || Object.is(data(), entry.seen[2]))) continue;
      entry.seen = [status, error, data()];
      callListener(report, entry.listener);
    }
  }

  /** @returns {void} */
  close() {
    this.listeners.clear();
  }
}
