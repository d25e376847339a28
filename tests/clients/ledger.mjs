// The backend's list of the messages of one topic, and what each screen of a random run has of it.

/**
 * @typedef {object} View
 * @property {Set<string> | null} state the ids that the screen shows. A load replaces them, so a late one loses messages.
 * @property {string[]} handled
 */

export class Ledger {
  /** @type {string[]} */
  ids = [];
  /** @type {Set<string>} the messages for which the handler always fails */
  failing = new Set();
  /** @type {Map<import("./screen.mjs").Screen, View>} */
  #views = new Map();
  #saved = new Set(); // by any screen, as in the database of an app
  #published = Promise.resolve();

  /** @param {import("./stage.mjs").Stage} stage @param {string} topic */
  constructor(stage, topic) {
    Object.assign(this, { stage, topic });
    stage.handlers.set(topic, ({ payload: { id } }) => (this.failing.has(id) ? [503, {}] : this.add(id).then(() => ({ reply: { response: {} } }))));
  }

  /** @param {string} id of a message to save and publish, unless it is a repetition */
  add(id) {
    if (!this.ids.includes(id)) {
      this.ids.push(id);
      this.#published = this.#published.then(() => this.stage.publish(this.topic, id));
    }
    return this.#published;
  }

  /**
   * @param {import("./screen.mjs").Screen} screen
   * @param {(callback: string) => Promise<void>} work lets a callback of the screen wait or fail
   */
  serve(screen, work) {
    const view = { state: null, handled: [] };
    let latest;
    this.#views.set(screen, view);
    screen.load = async () => {
      const response = [...this.ids];
      latest = response;
      await work("load");
      if (latest !== response) return; // the client may have canceled this call
      view.state = new Set(response);
      for (const id of response) this.#saved.add(id);
    };
    screen.handle = async (id) => {
      view.state ??= new Set(this.#saved); // the screen continues at a stored cursor
      await work("listener");
      view.handled.push(id);
      view.state.add(id);
      this.#saved.add(id);
    };
  }

  /** @param {import("./screen.mjs").Screen} screen @returns {string[]} */
  missingIn(screen) {
    return this.ids.filter((id) => !this.#views.get(screen).state?.has(id));
  }

  /** @returns {string[]} the messages that a screen has handled twice, or after a later one */
  disordered() {
    return [...this.#views.values()].flatMap(({ handled }) => handled.filter((id, n) => this.ids.indexOf(id) <= this.ids.indexOf(handled[n - 1])));
  }
}
