// Controls Chromium with the DevTools protocol. Unlike Playwright, it subscribes to no event, because reports of
// every request and every WebSocket frame would take more CPU time than the pages.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { scratch } from "../lib/scratch.mjs";
import { within } from "../lib/wait.mjs";

/** @import { Page } from "./tab.mjs" */

// This build has the same engine and caches, but no window around each tab, which would need most of the CPU time.
const headlessShell = ["/usr/bin/chromium-headless-shell"];
const flags = [
  "--remote-debugging-pipe",
  "--no-sandbox", // it does not work for root in a container
  "--disable-dev-shm-usage",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*",
  "--disable-back-forward-cache",
  "--disable-background-timer-throttling",
  "--disable-renderer-backgrounding",
  "--disable-gpu",
  "--disable-features=PaintHolding,RenderDocument",
];

export class DevTools {
  #child;
  #exited;
  /** @type {Map<number, (response: {result?: any, error?: {message: string}}) => void>} */
  #calls = new Map();
  #lastID = 0;

  /** @param {string[]} command another build of Chromium, with its flags */
  constructor([program, ...more] = headlessShell) {
    this.#child = spawn(program, [...more, ...flags, `--user-data-dir=${scratch("chromium")}`], {
      stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"],
    });
    this.#exited = once(this.#child, "exit");

    let rest = "";
    this.#child.stdio[4].setEncoding("utf8").on("data", (text) => {
      const messages = (rest + text).split("\0");
      rest = messages.pop();
      for (const message of messages.map((json) => JSON.parse(json))) this.#calls.get(message.id)?.(message);
    });
  }

  /** @type {(method: string, params?: object, sessionId?: string) => Promise<any>} */
  async call(method, params = {}, sessionId = undefined) {
    const id = ++this.#lastID;
    const response = new Promise((resolve) => this.#calls.set(id, resolve));
    this.#child.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    const { result, error } = await within(method, response).finally(() => this.#calls.delete(id));
    const problem = error?.message ?? result.errorText ?? result.exceptionDetails?.exception.description;
    if (problem) throw new Error(`${method}: ${problem}`);
    return result;
  }

  /** @type {(browserContextId: string) => Promise<Page>} */
  tab(browserContextId) {
    return this.open({ url: "about:blank", browserContextId, width: 200, height: 100 });
  }

  /** @type {(target: object) => Promise<Page>} target has the parameters of Target.createTarget. */
  async open(target) {
    const { targetId } = await this.call("Target.createTarget", target);
    const { sessionId } = await this.call("Target.attachToTarget", { targetId, flatten: true });
    return {
      visit: (url) => this.call("Page.navigate", { url }, sessionId),
      run: async (action, ...args) => {
        const expression = `(${action})(...${JSON.stringify(args)})`;
        const options = { expression, returnByValue: true, awaitPromise: true, userGesture: true };
        return (await this.call("Runtime.evaluate", options, sessionId)).result.value;
      },
      close: () => this.call("Target.closeTarget", { targetId }),
    };
  }

  async stop() {
    this.#child.stdio[3].end(); // Chromium exits when its pipe closes
    await this.#exited;
  }
}
