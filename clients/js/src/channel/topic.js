import { batched } from "../base/microtask.js";
import { worthReporting } from "../base/time-limit.js";
import { Cursor } from "./cursor.js";
import { PresenceList } from "./presence.js";

/** @import { Screen } from "./screen.js" */

/** @type {(screen: Screen) => boolean} */
const showsOnlyPresence = ({ hook }) => hook?.caller === "usePresence";

/**
 * SharedTopic lets all screens of a topic share one channel, because a socket can join a topic only once. A screen
 * stands for one call of join, by the application or by a React hook, a query or a list. Screens come and go at any
 * time, and reconcile then joins or leaves the channel in a microtask.
 *
 * A closed channel never joins again. A screen that wants to return after the server has closed its channel therefore
 * moves to a new SharedTopic, with takeOver. If the edge refuses that join, sendBack can undo the move.
 *
 * Invariants:
 * - The channel stays open while it has a screen, or a message without a final reply.
 * - While the channel is open, its readers are those of the screens.
 */
export class SharedTopic {
  /**
   * @param {import("../connection/wire.js").Wire} wire
   * @param {string} name
   * @param {() => void} onClosed
   */
  constructor(wire, name, onClosed) {
    this.onClosed = onClosed;
    /**
     * The screens that have not left.
     * @type {Set<Screen>}
     */
    this.screens = new Set();
    /**
     * The screens whose parameters the joins carry: the first screen, and all hooks. A screen can stay here after it
     * has left, because its unsent messages may need another join.
     * @type {Screen[]}
     */
    this.sources = [];
    /**
     * Whether reconcile must begin a new join, because a screen has come to a topic that had none. That join has the
     * screen's cursor and parameters.
     */
    this.fresh = true;
    /**
     * The reason that reportRejection has reported last.
     * @type {unknown}
     */
    this.rejection = undefined;
    /**
     * This function calls reconcile in a microtask, so that the caller of join can add its listeners first. React runs
     * all effects of a commit before that, including the second mount of Strict Mode, so they cause a single join.
     */
    this.reconcileSoon = batched(() => this.reconcile());

    this.channel = wire.channel(name, () => this.params());
    this.cursor = this.channel.cursor = new Cursor(this.channel, null);
    this.presence = this.channel.presence = new PresenceList();
    this.channel.onChange = () => this.changed();
    this.channel.reporterOf = ({ sender }) => this.reporterOf(sender);
  }

  /**
   * reporterOf chooses who receives the errors of a message, which can outlast its screen and its page. That is its
   * sender, or else another screen with onError, or else the client.
   * @type {(sender?: Screen) => (error: unknown) => void}
   */
  reporterOf(sender) {
    const screen = sender && !sender.left ? sender : [...this.screens].find(({ options }) => options.onError);
    return screen?.report ?? this.channel.connection.report;
  }

  /**
   * hears reports whether any screen listens to an event.
   * @type {(event: string) => boolean}
   */
  hears(event) {
    return [...this.screens].some((screen) => screen.listenersOf(event).length > 0);
  }

  /**
   * params merges the current parameters of the sources.
   * @returns {import("../../phoenix.js").Params}
   */
  params() {
    return Object.assign({}, ...this.sources.map((screen) => screen.params()));
  }

  /**
   * add attaches a screen. A hook adds its parameters to those of the channel. Another screen sets them if it is the
   * first one, and otherwise has to accept them.
   * @type {(screen: Screen) => void}
   */
  add(screen) {
    if (screen.hook) {
      this.sources.push(screen);
    } else if (this.screens.size === 0) {
      this.sources = [screen];
      this.fresh = true;
      if (this.channel.isJoined) this.channel.abandon("another screen"); // the new handle is not joined yet
    } else {
      screen.expectParams(() => this.params());
    }

    this.screens.add(screen);
    this.channel.readers.add(screen.reader);
    this.reconcileSoon();
  }

  /**
   * takeOver moves a screen here from a topic that the server has closed. The hooks that only show presence come
   * along, because they cannot ask for that themselves. A new channel joins with the parameters of the closed one.
   * @type {(screen: Screen) => void}
   */
  takeOver(screen) {
    const closed = screen.topic;
    const isNew = this.fresh && this.screens.size === 0;
    const companions = [...closed.screens].filter(showsOnlyPresence);

    for (const each of [screen, ...companions]) {
      closed.remove(each);
      each.moveTo(this);
      this.add(each);
    }

    if (isNew) this.sources = [...new Set(closed.sources)];
    this.channel.isReturning = !this.channel.isJoined;
  }

  /**
   * settleReturns acts on the result of a join for the screens that have come from a closed topic. After a success they
   * stay, and after a refusal those with a closedTopic go back to it.
   * @returns {void}
   */
  settleReturns() {
    const { channel, screens } = this;
    if (channel.isJoined || channel.ended) {
      for (const screen of screens) screen.closedTopic = null;
    }
    if (!channel.wasRefused || channel.wire.status !== "waiting") return;

    channel.wasRefused = false;
    if (channel.owesAttempt) return channel.askToReturn();

    for (const screen of [...screens]) {
      const { closedTopic } = screen;
      if (!closedTopic) continue;

      screen.notify(); // reports the edge's reason
      this.sendBack(screen, closedTopic);

      // The hooks that only show presence have come along, and must not keep the channel open by themselves.
      const others = [...screens];
      if (!others.every(showsOnlyPresence)) continue;
      for (const other of others) this.sendBack(other, closedTopic);
    }
  }

  /**
   * sendBack undoes takeOver for one screen, and fails the messages that it has sent meanwhile.
   * @type {(screen: Screen, closed: SharedTopic) => void}
   */
  sendBack(screen, closed) {
    const { outbox } = this.channel;
    if (screen.left) return;

    this.remove(screen);
    screen.closedTopic = null;
    screen.moveTo(closed);
    screen.reader.finish();
    closed.screens.add(screen);

    for (const message of [...outbox.queue]) {
      if (message.sender === screen) outbox.giveUp(message, "channel closed");
    }
    screen.notify();
  }

  /** @type {(screen: Screen) => void} */
  remove(screen) {
    this.screens.delete(screen);
    this.channel.readers.delete(screen.reader);
    this.reconcileSoon();
  }

  /**
   * changed follows each event of the channel.
   * @returns {void}
   */
  changed() {
    this.settleReturns();
    if (this.channel.ended) this.onClosed();

    if (this.screens.size === 0) {
      this.reconcileSoon();
      this.reportRejection();
    }
    for (const screen of [...this.screens]) screen.notify();
  }

  /**
   * reportRejection tells the application why the messages of a topic without a screen wait.
   * @returns {void}
   */
  reportRejection() {
    const { connection, error, failures, outbox, wire } = this.channel;
    if (!error || error.reason === this.rejection || outbox.queue.size === 0) return;

    // A busy edge is worth a report only if it keeps rejecting the join.
    if (error.retry_after_ms !== undefined && failures < worthReporting) return;

    this.rejection = error.reason;
    if (!this.channel.ended) connection.report(new Error(`join "${wire.topic}": ${error.reason}`, { cause: error }));
  }

  /**
   * reconcile brings the channel in line with its screens: it leaves, joins, or lets new screens begin to read.
   * @returns {void}
   */
  reconcile() {
    const { channel, cursor, screens } = this;
    if (channel.ended) return;

    const isQueueEmpty = channel.outbox.queue.size === 0;
    if (isQueueEmpty && !channel.store?.mayAdd) {
      if (screens.size === 0) return channel.wire.leave();

      // No message needs the parameters of the hooks that have left.
      this.sources = this.sources.filter((screen) => !screen.hook || !screen.left);
    }
    if (isQueueEmpty && screens.size === 0) return; // the store may still find messages

    if (this.fresh) this.join();
    for (const screen of [...screens]) {
      screen.notify();

      // A screen that comes to a joined channel begins at the channel's position.
      if (channel.isJoined && !screen.reader.placed) screen.reader.place(cursor.position, cursor.position);
    }
    channel.outbox.announce();
  }

  /**
   * join begins a new join, which resumes at the position of the first reader that has one.
   * @returns {void}
   */
  join() {
    const { channel } = this;
    this.fresh = false;
    this.cursor.position = [...channel.readers].find(({ received }) => received !== null)?.received ?? null;
    channel.store?.rewind();

    channel.abandon("another screen");
    channel.join();
  }

  /**
   * close leaves the channel, and keeps the unsent messages in the store.
   * @returns {void}
   */
  close() {
    const { channel } = this;
    channel.store?.close();
    channel.outbox.clear("client closed");
    for (const screen of this.screens) screen.reader.close();
    channel.wire.leave();
  }
}
