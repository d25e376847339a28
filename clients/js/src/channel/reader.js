import { guarded, isPromise, reportIfSlow } from "../base/callback.js";
import { Loader } from "./loader.js";

/**
 * @typedef {object} Incoming is a message on its way to the listeners
 * @property {string} [event] is absent if only the position moves
 * @property {unknown} [payload]
 * @property {string | null} [position] is its place in the topic's history, and is absent if no history stores the
 *   message
 * @property {boolean} [isHeard] is true once the message has found a listener
 * @property {boolean} [hasFailed] is true once a listener has failed
 * @property {(succeeded: boolean) => void} [onEnd] is called when the listeners have ended
 *
 * @typedef {(payload: unknown, cursor: string | null) => unknown} MessageListener
 *
 * @typedef {object} ReaderOptions
 * @property {(error: unknown) => void} report
 * @property {(event: string) => MessageListener[]} [listenersOf] returns the application's listeners of an event
 * @property {() => boolean} [listens] returns false if the application only sends or shows presence, and so neither
 *   misses nor handles messages
 * @property {() => boolean} [isUserUndecided] reports whether the waiting messages may be those of another user
 * @property {() => boolean} [hasLostLogin] reports whether the page's cookie is another user's or nobody's, so that no
 *   load may begin
 * @property {boolean} [ordered] makes messages wait for a running load, and for the promises of listeners
 * @property {boolean} [stored] lets the channel's store keep this reader's cursor
 * @property {() => void} [onProgress] is called whenever the cursor may have moved
 */

const maxWaiting = 10_000; // messages of one reader; if more wait, they are dropped, which counts as a gap

/**
 * Reader is one part of the application that receives a topic: a call of join, a React hook, a channel that was passed
 * to resume, or a topic of follow. It calls the listeners in order, and knows up to which position that part has
 * everything. After a gap, which is a loss of messages that the edge cannot replay, it lets that part load its state
 * with onLoad or onGap.
 *
 * Its states are:
 * - not placed: no join has told the reader where its messages begin, so it ignores messages.
 * - placed and complete: the cursor follows the messages that the listeners have handled.
 * - placed and incomplete: a load is due or running, or a listener has failed. The cursor stays where it was.
 * - finished: the channel or the screen has ended, and no further load begins.
 *
 * Invariant: the cursor never passes a message that the application has neither handled nor loaded. The application can
 * therefore store the cursor at any time, and resume from it.
 */
export class Reader {
  /**
   * @param {string} topic
   * @param {Pick<import("../../index.js").JoinOptions, "since" | "onLoad" | "onGap">} app
   * @param {ReaderOptions} options
   */
  constructor(topic, app, {
    report,
    listenersOf = () => [],
    listens = () => true,
    isUserUndecided = () => false,
    hasLostLogin = () => false,
    ordered = false,
    stored = false,
    onProgress = () => {},
  }) {
    this.topic = topic;
    this.app = app;
    this.report = report;
    this.listenersOf = listenersOf;
    this.listens = () => guarded(report, listens) ?? true;
    this.isUserUndecided = isUserUndecided;
    this.hasLostLogin = hasLostLogin;
    this.ordered = ordered;
    this.stored = stored;
    this.onProgress = () => guarded(report, onProgress);
    this.onLoad = new Loader(this, "onLoad");
    /** After a gap, both loaders start in this order. After the first join, only onLoad does. */
    this.loaders = [new Loader(this, "onGap"), this.onLoad];

    /** The position of the latest message that has arrived. */
    this.received = app.since ?? null;
    /** The position of the latest message that the listeners have handled, or that a load replaces. */
    this.handled = this.received;
    /** The position at which the state was last complete. It is the cursor while the state is incomplete. */
    this.complete = this.received;
    /**
     * The messages that the listeners have yet to get, oldest first.
     * @type {Incoming[]}
     */
    this.waiting = [];
    /**
     * The message whose listeners are running. The other messages wait for it.
     * @type {Incoming | null}
     */
    this.current = null;
    /** Whether the reader has had a join or a position. Only then can a later join be a gap. */
    this.started = this.received !== null;
    /** Whether the reader knows where the messages of the channel begin. */
    this.placed = false;
    /** Whether the next join calls onLoad even without a gap, as when the state may be another user's. */
    this.needsLoadAtJoin = false;
    /** Whether a listener has failed, and no load has begun since. */
    this.hasFailedMessage = false;
    /** Whether the channel or the screen has ended, so that no further load begins. */
    this.finished = false;
  }

  /**
   * Whether the application's state lacks something that only a load can bring.
   * @returns {boolean}
   */
  get incomplete() {
    return this.hasFailedMessage || this.loaders.some(({ unfinished }) => unfinished);
  }

  /**
   * Whether the messages have begun, and no load is due.
   * @returns {boolean}
   */
  get loaded() {
    return this.placed && !this.needsLoadAtJoin && !this.loaders.some(({ call, unfinished }) => call || unfinished);
  }

  /**
   * The error of a load that has failed and has yet to succeed, or null.
   * @returns {unknown}
   */
  get loadError() {
    return this.loaders.find(({ error }) => error !== null)?.error ?? null;
  }

  /**
   * The position up to which the application has everything, and which it may store.
   * @returns {string | null}
   */
  get cursor() {
    return this.incomplete ? this.complete : this.handled;
  }

  /**
   * What the cursor becomes if the running listeners succeed.
   * @returns {string | null}
   */
  get nextCursor() {
    return this.incomplete ? this.complete : (this.current?.position ?? this.handled);
  }

  /**
   * Whether the store follows this cursor. That needs a join and a listener, which may just have removed itself.
   * @returns {boolean}
   */
  get storesCursor() {
    return this.stored && this.placed && (this.current?.isHeard || this.listens());
  }

  /**
   * afterListeners calls a function when the running listeners have ended, even if the reader is closed by then.
   * @type {(onEnd: (succeeded: boolean) => void) => void}
   */
  afterListeners(onEnd) {
    if (this.current) this.current.onEnd = onEnd;
  }

  /**
   * continueAt sets the position up to which the application has everything, such as a stored cursor.
   * @type {(position: string | null) => void}
   */
  continueAt(position) {
    this.received = this.handled = this.complete = position;
    this.started ||= position !== null;
  }

  /**
   * place tells the reader where the messages of a join begin. If it has missed some before that, it starts a load.
   * @param {string | null} continued is the position from which the join has resumed, or null if it has not
   * @param {string | null} position is the channel's position after the join
   * @param {number} [delay] postpones that load, because many clients return together. An application that has nothing
   *   to show meanwhile does not wait.
   * @returns {void}
   */
  place(continued, position, delay = 0) {
    if (this.finished) return;

    const { loaded, needsLoadAtJoin } = this;
    this.placed = true;
    this.needsLoadAtJoin = false;

    const hasHistory = position !== null || this.received !== null;
    const isSeamless = continued !== null && continued === this.received;
    if (!isSeamless) return this.skipTo(position, { routine: !hasHistory, delay: loaded ? delay : 0 });

    if (needsLoadAtJoin && this.onLoad.exists) this.reload(this.onLoad);
    this.receive({ position });
  }

  /**
   * skipTo jumps to a position, and lets the application load everything before it. If the application has no function
   * for that, it gets a GapError, unless the gap is routine: in a topic without a history, every join is a gap.
   * @type {(position: string | null, options?: { routine?: boolean, delay?: number }) => void}
   */
  skipTo(position, { routine, delay } = {}) {
    const isGap = this.started;
    const loaders = this.loaders.filter(({ exists, name }) => exists && (isGap || name === "onLoad"));
    this.started = true;

    if (loaders.length === 0) {
      if (isGap && !routine && this.listens()) this.report(gapError(this.topic));
      return this.receive({ position });
    }

    this.holdCursor();
    this.received = this.handled = position;
    this.waiting = []; // the load is newer than these messages
    if (this.current) this.current.position = undefined; // its end must not move the position back

    for (const loader of loaders) {
      if (delay) loader.postpone(delay);
      else loader.start();
    }
    this.onProgress();
  }

  /**
   * holdCursor keeps the cursor where it is during the load that follows. That load makes up for a failed listener too.
   * @returns {void}
   */
  holdCursor() {
    this.complete = this.cursor;
    this.hasFailedMessage = false;
  }

  /**
   * receive queues a message for the listeners. If too many wait, it drops them, and treats that as a gap.
   * @type {(message: Incoming) => void}
   */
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

  /**
   * Whether the listeners may get the next message now.
   * @returns {boolean}
   */
  get mayProceed() {
    if (!this.placed || this.current || this.isUserUndecided()) return false;

    // In an ordered reader, messages also wait for a running load.
    return !(this.ordered && this.loaders.some(({ call }) => call));
  }

  /**
   * proceed passes on the messages that need not wait.
   * @returns {void}
   */
  proceed() {
    while (this.mayProceed) {
      const message = this.waiting.shift();
      if (!message) break;
      this.handle(message);
    }
    if (this.placed) this.onProgress();
  }

  /**
   * handle gives a message to its listeners. In an ordered reader, it stays current until their promises settle.
   * @type {(message: Incoming) => void}
   */
  handle(message) {
    const done = () => {
      if (message.position !== undefined) this.handled = message.position;
      const hasStoppedListening = this.storesCursor && !this.listens();
      if (hasStoppedListening) this.onProgress(); // the store ignores this reader from the next line on
      this.current = null;
      message.onEnd?.(!message.hasFailed);
    };

    this.current = message;
    const promises = this.callListeners(message);
    if (!this.ordered || promises.length === 0) return done();

    const name = `the listener of "${message.event}" in "${this.topic}"`;
    void reportIfSlow(this.report, name, Promise.all(promises)).then(() => {
      done();
      this.proceed();
    });
  }

  /**
   * callListeners returns the promises of the listeners, which never reject. It never throws either, because all
   * later messages would wait for this one.
   * @type {(message: Incoming) => PromiseLike<unknown>[]}
   */
  callListeners(message) {
    const { event, payload, position = this.handled } = message;
    const before = this.cursor;
    /** @type {(error: unknown) => void} */
    const fail = (error) => {
      message.hasFailed = true;
      this.failed(this.ordered ? this.cursor : before); // without order, the cursor has not waited for a promise
      this.report(error);
    };

    if (event === undefined) return [];
    const listeners = guarded(fail, () => this.listenersOf(event)) ?? [];
    message.isHeard = listeners.length > 0;

    return listeners.flatMap((listener) => {
      try {
        // An earlier listener of this message may have left the channel, or changed the user.
        const result = this.placed && listener(payload, this.incomplete ? this.complete : position);
        return isPromise(result) ? [Promise.resolve(result).then(null, fail)] : [];
      } catch (error) {
        fail(error);
        return [];
      }
    });
  }

  /**
   * failed follows the error of a listener. It keeps the cursor at the position before that message, until a load has
   * succeeded.
   * @type {(before: string | null) => void}
   */
  failed(before) {
    if (!this.incomplete) this.complete = before;
    if (this.onLoad.exists) this.onLoad.request(); // not onGap, in which a page may reload itself
    else this.hasFailedMessage = true;
    this.onProgress();
  }

  /**
   * failedEarlier is like failed, for a message of an earlier screen, behind which this reader has begun.
   * @type {(before: string | null) => void}
   */
  failedEarlier(before) {
    this.complete = before;
    this.failed(before);
  }

  /**
   * reload starts a loader because the application's state may be wrong, and not merely old. Resuming from a position
   * cannot repair that, so the cursor is null until the load has succeeded.
   * @type {(loader: Loader) => void}
   */
  reload(loader) {
    this.complete = null;
    loader.start();
  }

  /**
   * refresh calls onLoad because the application asks for that. Before a join, the load waits for the join.
   * @returns {void}
   */
  refresh() {
    if (this.finished || !this.onLoad.exists) return;
    if (!this.placed) return this.loadAtNextJoin();

    this.holdCursor();
    this.onLoad.start();
    this.onProgress();
  }

  /** @returns {void} */
  loadAtNextJoin() {
    this.needsLoadAtJoin = true;
  }

  /**
   * forget drops all that belongs to the previous user, so that the next join is a gap.
   * @returns {void}
   */
  forget() {
    this.interrupt();
    this.continueAt(null);
    this.hasFailedMessage = false;

    // The current message loses its position, but stays: its listener still runs, and no later one may overtake it.
    if (this.current) this.current.position = undefined;
  }

  /**
   * interrupt drops the waiting messages and the loads, and ignores further messages until the next join.
   * @returns {void}
   */
  interrupt() {
    this.placed = false;
    this.waiting = [];
    for (const loader of this.loaders) loader.cancel();
  }

  /**
   * finish prevents further loads after the end of the channel. A running load and the waiting messages still count.
   * @returns {void}
   */
  finish() {
    this.finished = true;
    for (const loader of this.loaders) {
      // The timer stays only for a running load of an ordered reader. It is the time limit of the waiting messages.
      if (!loader.call || !this.ordered) clearTimeout(loader.timer);
    }
  }

  /**
   * reopen prepares a finished reader for another channel, whose first join is a gap.
   * @returns {void}
   */
  reopen() {
    this.forget();
    this.finished = false;
  }

  /**
   * close ends all calls of the application at once, because it has left. Unlike finish, it drops the waiting messages.
   * @returns {void}
   */
  close() {
    this.finished = true;
    this.interrupt();
  }
}

/** @type {(topic: string) => Error} */
function gapError(topic) {
  const text = `messages of "${topic}" may be missing; pass onLoad to load them from your backend`;
  return Object.assign(new Error(text), { name: "GapError", topic });
}
