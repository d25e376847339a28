import { batched } from "../base/microtask.js";
import { worthReporting } from "../base/time-limit.js";
import { Cursor } from "./cursor.js";
import { SendError } from "./message.js";
import { PresenceList } from "./presence.js";

/** @import { Screen } from "./screen.js" */

/**
 * usePresence cannot ask for a return, so its screens follow the others from topic to topic.
 * @type {(screen: Screen) => boolean}
 */
const showsOnlyPresence = ({ hook }) => hook?.caller === "usePresence";

/**
 * SharedTopic lets all screens of a topic share one channel, because a socket can join a topic only once. A screen
 * stands for one call of join, by the application or by a React hook, a query or a list. Screens come and go at any
 * time, through add and remove, and reconcile then joins or leaves the channel in a microtask.
 *
 * Its state follows from its screens and its channel:
 *
 *   in use     It has screens, and the channel is joined or tries to join.
 *   draining   The last screen has left, but the channel stays open for unsent messages, including stored ones.
 *   closed     The client has left the channel, or the server has closed it. This is final.
 *
 * A screen of a closed topic can try to join again, for example because its user may have regained access. That is
 * called a return, and it needs a new SharedTopic:
 *
 *   1. takeOver moves the screen to the new topic.
 *   2. settleReturns sees the result of the join. After a success, the screen stays.
 *   3. After a refusal, sendBack moves it back if it has set closedTopic, so that its messages fail instead of waiting.
 *
 * Invariants:
 * - The channel stays open while it has a screen, or a message without a final reply.
 * - While the channel is open, its readers are those of the screens. A reader passes messages to one screen.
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
    this.mustJoin = true;
    /**
     * The reason that reportRejection has reported last, so that it does not repeat itself.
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
   * add attaches a screen. A join has only one set of parameters, so the screens must agree on them.
   * @type {(screen: Screen) => void}
   */
  add(screen) {
    if (screen.hook) {
      // A hook adds its parameters to those of the channel.
      this.sources.push(screen);
    } else if (this.screens.size === 0) {
      // The first screen sets them. A draining channel is joined with those of an earlier screen, so it starts over.
      this.sources = [screen];
      this.mustJoin = true;
      if (this.channel.isJoined) this.channel.abandon("another screen");
    } else {
      // A later screen has to accept them, and reports an error if its own differ.
      screen.expectParams(() => this.params());
    }

    this.screens.add(screen);
    this.channel.readers.add(screen.reader);
    this.reconcileSoon();
  }

  /**
   * takeOver begins a return: it moves a screen here from its closed topic, together with the screens of usePresence.
   * If nobody has used this topic yet, it joins with the parameters of the closed one.
   * @type {(screen: Screen) => void}
   */
  takeOver(screen) {
    const closed = screen.topic;
    const isNew = this.mustJoin && this.screens.size === 0;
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
   * settleReturns ends the returns once the join has a result. A refusal is a rejection that waiting does not cure.
   * @returns {void}
   */
  settleReturns() {
    const { channel, screens } = this;

    // After a success, or if this channel has closed too, the screens stay here.
    if (channel.isJoined || channel.ended) {
      for (const screen of screens) screen.closedTopic = null;
    }
    if (!channel.wasRefused || channel.wire.status !== "waiting") return;

    // Each refusal counts once. If its join began before the latest request to return, one more attempt follows.
    channel.wasRefused = false;
    if (channel.owesAttempt) return channel.askToReturn();

    // The refusal is final. Screens without a closedTopic stay, and wait for a later join.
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
    if (screen.left) return;

    this.remove(screen);
    screen.closedTopic = null;
    screen.moveTo(closed);
    screen.reader.finish();
    closed.screens.add(screen);

    for (const message of [...this.channel.outbox.queue]) {
      if (message.sender === screen) this.channel.outbox.giveUp(message, "channel closed");
    }
    screen.notify();
  }

  /**
   * remove detaches a screen. The channel stays open until reconcile, so that the next screen can still use it.
   * @type {(screen: Screen) => void}
   */
  remove(screen) {
    this.screens.delete(screen);
    this.channel.readers.delete(screen.reader);
    this.reconcileSoon();
  }

  /**
   * changed is called after each event of the channel, and passes the news on to the screens.
   * @returns {void}
   */
  changed() {
    this.settleReturns();
    if (this.channel.ended) this.onClosed();

    // A draining topic may have sent its last message, and has no screen that could report a rejected join.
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

    // Without unsent messages, in the outbox or still to come from the store, only the present screens matter.
    const isQueueEmpty = channel.outbox.queue.size === 0;
    if (isQueueEmpty && !channel.store?.mayAdd) {
      if (screens.size === 0) return channel.wire.leave();

      // No message needs the parameters of the hooks that have left.
      this.sources = this.sources.filter((screen) => !screen.hook || !screen.left);
    }
    if (isQueueEmpty && screens.size === 0) return; // the store may still find messages

    if (this.mustJoin) this.join();
    for (const screen of [...screens]) {
      screen.notify();

      // A screen that comes to a joined channel begins at the channel's position.
      const { reader } = screen;
      if (!channel.isJoined || reader.placed) continue;

      const stored = reader.stored && channel.store?.cursor?.cursor;
      if (stored && stored !== cursor.position) reader.started = true; // it skips messages, which is a gap
      reader.place(cursor.position, cursor.position);
    }
    channel.outbox.announce();
  }

  /**
   * join begins a new join, which resumes at the position of the first reader that has one.
   * @returns {void}
   */
  join() {
    this.mustJoin = false;
    this.cursor.position = [...this.channel.readers].find(({ received }) => received !== null)?.received ?? null;
    this.channel.store?.rewind();

    this.channel.abandon("another screen"); // ends any earlier join
    this.channel.join();
  }

  /**
   * close leaves the channel, and keeps the unsent messages in the store. They fail only after their writes, because
   * the reason "client closed" promises that the next client sends them.
   * @returns {Promise<number>} the number of messages that the store has failed to keep
   */
  async close() {
    const { outbox, readers, store, wire } = this.channel;
    const unsent = [...outbox.queue];
    store?.saveLastCursor([...readers]);
    const closing = store?.close();

    for (const message of unsent) outbox.remove(message, { replied: false });
    for (const screen of this.screens) screen.reader.close();
    wire.leave();

    const lost = new Set(closing ? await closing : unsent);
    for (const message of unsent) {
      message.reply.reject(new SendError(message.event, lost.has(message) ? "channel closed" : "client closed"));
    }
    return store ? lost.size : 0;
  }
}
