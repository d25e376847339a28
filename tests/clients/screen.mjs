// One handle of a shared channel.

import assert from "node:assert/strict";

export class Screen {
  /** load and handle answer the calls of the client. They can throw, or return a promise. */
  load = () => null;
  handle = () => null; // only with ask

  /** @param {import("./app.mjs").App} app @param {string} topic @param {string} name */
  constructor(app, topic, name) {
    Object.assign(this, { app, topic, name });
  }

  /** @param {string} id */
  send(id) {
    this.app.do("send", { topic: this.topic, screen: this.name, payload: { id } });
  }

  /** @param {{ discard?: boolean }} [fields] */
  leave(fields) {
    this.app.do("leave", { topic: this.topic, screen: this.name, ...fields });
  }

  /** @param {string} kind */
  all(kind) {
    return this.app.all(kind).filter(({ screen }) => screen === this.name);
  }

  /** @returns {string[]} */
  ids() {
    return this.all("message").map(({ payload }) => payload.id);
  }

  /** @param {string} kind @returns {Promise<Screen>} */
  async reports(kind, count = 1) {
    await this.app.scene.until(`the screen must report "${kind}" ${count} times`, () => this.all(kind).length >= count);
    return this;
  }

  /** @param {string[]} ids all messages of the screen, of which the last one is awaited */
  async receives(ids) {
    await this.app.scene.until(`the screen must receive "${ids.at(-1)}"`, () => this.ids().includes(ids.at(-1)));
    assert.deepEqual(this.ids(), ids, `the screen must receive [${ids}], but it received [${this.ids()}]`);
  }
}
