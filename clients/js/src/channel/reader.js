import { isPromise, reportIfSlow } from "../base/callback.js";
import { Loader } from "./loader.js";

/**
 * @typedef {object} Incoming
 * @property {string} [event] absent if only the position moves
 * @property {unknown} [payload]
 * @property {string | null} [position] absent if no history stores the message
 *
 * @typedef {(payload: unknown, cursor: string | null) => unknown} MessageListener
 *
 * @typedef {object} ReaderOptions
 * @property {(error: unknown) => void} report
 * @property {(event: string) => MessageListener[]} [listenersOf]
 * @property {() => boolean} [listens] false if it only sends or shows presence, and so neither misses nor handles messages
 * @property {() => boolean} [held] the waiting messages may be those of another user
 * @property {() => boolean} [foreign] the edge has refused another user, whose cookie a load would carry
 * @property {boolean} [ordered] messages wait for a running load, and for the promises of listeners
 * @property {boolean} [stored] the store keeps the cursor
 * @property {() => void} [onProgress] follows whatever may have moved the cursor
 */

const maxWaiting = 10_000; // messages of one reader; more are a gap

/**
 * Reader is one part of the application that receives a topic: a screen, a hook, a channel with
 * resume, or a topic of follow. It knows up to which position that part has everything, and lets
 * it load the rest.
 */
export class Reader {
  /**
   * @param {string} topic
   * @param {Pick<import("../../index.js").JoinOptions, "since" | "onLoad" | "onGap">} app
   * @param {ReaderOptions} options
   */
  constructor(topic, app, { report, listenersOf = () => [], listens = () => true, held = () => false, foreign = () => false, ordered = false, stored = false, onProgress = () => {} }) {
    this.topic = topic;
    this.app = app;
    this.report = report;
    this.listenersOf = listenersOf;
    this.listens = listens;
    this.held = held;
    this.foreign = foreign;
    this.ordered = ordered;
    this.stored = stored;
    this.onProgress = onProgress;
    this.onLoad = new Loader(this, "onLoad");
    this.loaders = [new Loader(this, "onGap"), this.onLoad];

    this.received = app.since ?? null; // the position of the latest message
    this.handled = this.received; // that of the latest one that no longer waits
    this.complete = this.received; // the cursor, while the state is incomplete
    this.waiting = /** @type {Incoming[]} */ ([]);
    this.current = /** @type {Incoming | null} */ (null); // the message for whose listeners the others wait
    this.started = this.received !== null; // false until there are messages that can be missed
    this.placed = false; // it knows where the messages of the channel begin
    this.doubted = false; // its state may be that of another user, so the next join calls onLoad
    this.stuck = false; // a listener has failed, and no load has begun since
    this.finished = false; // no further load begins
  }

  /** @returns {boolean} */
  get incomplete() {
    return this.stuck || this.loaders.some(({ unfinished }) => unfinished);
  }

  /** @returns {boolean} whether the messages have begun, and no load is due */
  get loaded() {
    return this.placed && !this.doubted && !this.loaders.some(({ call, unfinished }) => call || unfinished);
  }

  /** @returns {unknown} */
  get loadError() {
    return this.loaders.find(({ error }) => error !== null)?.error ?? null;
  }

  /** @returns {string | null} the position up to which the application has everything, and which it may store */
  get cursor() {
    return this.incomplete ? this.complete : this.handled;
  }

  /** @type {(position: string | null) => void} */
  continueAt(position) {
    this.received = this.handled = this.complete = position;
    this.started ||= position !== null;
  }

  /**
   * place begins the messages of a join.
   * @param {string | null} continued the position that they follow without a gap, if there is one
   * @param {string | null} position of the channel
   * @returns {void}
   */
  place(continued, position) {
    if (this.finished) return;
    const { doubted } = this;
    [this.placed, this.doubted] = [true, false];
    const hasHistory = position !== null || this.received !== null;
    if (continued === null || continued !== this.received) return this.skipTo(position, { routine: !hasHistory });
    if (doubted && this.onLoad.exists) this.reload(this.onLoad);
    this.receive({ position });
  }

  /** @type {(position: string | null, options?: { routine: boolean }) => void} lets the application load all before a position */
  skipTo(position, { routine } = { routine: false }) {
    const gap = this.started;
    const loaders = this.loaders.filter(({ exists, name }) => exists && (gap || name === "onLoad"));
    this.started = true;
    if (loaders.length === 0) {
      if (gap && !routine && this.listens()) this.report(gapError(this.topic));
      return this.receive({ position });
    }
    [this.complete, this.stuck] = [this.cursor, false];
    this.received = this.handled = position;
    this.waiting = []; // the load is newer
    if (this.current) this.current.position = undefined;
    for (const loader of loaders) loader.start();
    this.onProgress();
  }

  /** @type {(message: Incoming) => void} */
  receive(message) {
    if (!this.placed) return;
    if (this.waiting.length >= maxWaiting) {
      this.waiting = [];
      this.skipTo(this.received);
    }
    if (message.position !== undefined) this.received = message.position;
    this.waiting.push(message);
    this.proceed();
  }

  /** @returns {void} passes on the messages that need not wait */
  proceed() {
    while (this.placed && !this.current && !this.held() && !(this.ordered && this.loaders.some(({ call }) => call))) {
      const message = this.waiting.shift();
      if (!message) break;
      this.handle(message);
    }
    if (this.placed) this.onProgress();
  }

  /** @type {(message: Incoming) => void} */
  handle(message) {
    const done = () => {
      this.current = null;
      if (message.position !== undefined) this.handled = message.position;
    };
    this.current = message;
    const promises = this.callListeners(message);
    if (!this.ordered || promises.length === 0) return done();
    void reportIfSlow(this.report, `the listener of "${message.event}" in "${this.topic}"`, Promise.all(promises)).then(() => {
      done();
      this.proceed();
    });
  }

  /** @type {(message: Incoming) => PromiseLike<unknown>[]} returns the promises of the listeners, which never reject */
  callListeners(message) {
    const { event, payload, position = this.handled } = message;
    const before = this.cursor;
    /** @type {(error: unknown) => void} */
    const fail = (error) => {
      this.failed(this.ordered ? this.cursor : before); // without order, the cursor has not waited for a promise
      this.report(error);
    };
    return (event === undefined ? [] : this.listenersOf(event)).flatMap((listener) => {
      try {
        const result = this.placed && listener(payload, this.incomplete ? this.complete : position);
        return isPromise(result) ? [result.then(null, fail)] : [];
      } catch (error) {
        fail(error);
        return [];
      }
    });
  }

  /** @type {(before: string | null) => void} keeps the cursor before a message that was not handled, until a load has succeeded */
  failed(before) {
    if (!this.incomplete) this.complete = before;
    if (this.onLoad.exists) this.onLoad.request(); // not onGap, in which a page may reload itself
    else this.stuck = true;
    this.onProgress();
  }

  /** @type {(loader: Loader) => void} */
  reload(loader) {
    this.complete = null; // no cursor describes the state
    loader.start();
  }

  /** @returns {void} loads again, because the application asks for that */
  refresh() {
    if (this.finished || !this.onLoad.exists) return;
    if (!this.placed) return void (this.doubted = true);
    [this.complete, this.stuck] = [this.cursor, false];
    this.onLoad.start();
    this.onProgress();
  }

  /** @returns {void} drops all that belongs to the previous user, so that the next join is a gap */
  forget() {
    this.interrupt();
    this.continueAt(null);
    this.stuck = false;
    if (this.current) this.current.position = undefined; // its listener still runs, and no later message may overtake it
  }

  /** @returns {void} */
  interrupt() {
    [this.placed, this.waiting] = [false, []];
    for (const loader of this.loaders) loader.cancel();
  }

  /** @returns {void} follows the end of the channel. A running load and the waiting messages still count. */
  finish() {
    this.finished = true;
    for (const loader of this.loaders) if (!loader.call || !this.ordered) clearTimeout(loader.timer);
  }

  /** @returns {void} ends all calls of the application */
  close() {
    this.finished = true;
    this.interrupt();
  }
}

/** @type {(topic: string) => Error} */
function gapError(topic) {
  return Object.assign(new Error(`messages of "${topic}" may be missing; pass onLoad to load them from your backend`), { name: "GapError", topic });
}
