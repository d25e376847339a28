// Components in React's strict mode, with a scripted edge and a mocked clock.

import assert from "node:assert/strict";
import { act, createElement as h, StrictMode } from "react";
import { Site, stateOf } from "../../../clients/js/src/testing/scripted-query.mjs";
import { createRoot, useQuery } from "../react.mjs";

globalThis.IS_REACT_ACT_ENVIRONMENT = true;

/** Page is a site with a root of React. Its route responds with the URL and the value. */
export class Page extends Site {
  container = document.createElement("div");
  root = createRoot(this.container);
  urls = [];
  seen = [];
  bodyOf = (url, value) => `${url}=${value}`;

  constructor(t, options) {
    super(t, options);
    t.mock.method(globalThis, "fetch", async (url, { signal, headers }) => {
      this.urls.push(url);
      this.headers = headers;
      const body = JSON.stringify(this.bodyOf(url, await this.load(signal)));
      return { ok: true, status: 200, headers: new Headers(), text: async () => body };
    });
    this.complaints = t.mock.method(console, "error").mock;
  }

  async end() {
    await act(async () => this.root.unmount());
    await super.end();
    const texts = this.complaints.calls.map(({ arguments: [text] }) => text);
    assert.deepEqual([texts.filter((text) => !/ExperimentalWarning/.test(text)), this.errors], [[], []]);
  }

  Query = ({ topics = "project:1", ...options }) => {
    this.result = useQuery(this.client, topics && [topics].flat(), { load: "/a", ...options });
    this.seen.push(`${stateOf(this.result)} ${this.result.data}`);
    return this.seen.at(-1);
  };

  /** after returns the text of the page. */
  async after(milliseconds) {
    for (let left = milliseconds; left >= 0; left -= 100) await act(() => this.pass(Math.min(left, 100)));
    return this.container.textContent;
  }

  async render(props, component = this.Query) {
    this.seen.length = 0;
    await act(async () => this.root.render(h(StrictMode, null, h(component, props))));
    return this.after(0);
  }
}
