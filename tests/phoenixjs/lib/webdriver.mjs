// Controls Chromium, Firefox and WebKit with the WebDriver protocol. Playwright works only with its own builds of the
// last two, and it keeps all tabs visible.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { machine, tmpdir } from "node:os";
import path from "node:path";
import { eventually } from "./wait.mjs";

const tool = path.join(import.meta.dirname, "../../../.ci/tool");
const installation = 10 * 60_000; // .ci/tool may have to install the driver first

/** Each engine returns the command of its driver and its capabilities. Without DNS, no browser calls its maker. */
export const engines = {
  chromium: (port, home) => [["env", `HOME=${home}`, "chromedriver", `--port=${port}`], {
    "goog:chromeOptions": {
      binary: process.env.CHROMIUM,
      // The sandbox does not work for root in a container.
      args: ["headless", "no-sandbox", "disable-dev-shm-usage", "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*"],
    },
  }],
  firefox: (port, home) => [[tool, "geckodriver", `--port=${port}`, "--websocket-port=0"], {
    "moz:firefoxOptions": {
      binary: "/usr/bin/firefox-esr",
      args: ["-headless"],
      env: { HOME: home, MOZ_CRASHREPORTER_DISABLE: "1" },
      prefs: { "network.dns.disabled": true, "network.websocket.delay-failed-reconnects": true },
    },
  }],
  webkit: (port, home) => [
    ["env", `HOME=${home}`, "WEBKIT_DISABLE_COMPOSITING_MODE=1", "xvfb-run", "-a", "WebKitWebDriver", `--port=${port}`],
    {
      "webkitgtk:browserOptions": {
        binary: `/usr/lib/${machine()}-linux-gnu/webkit2gtk-4.1/MiniBrowser`,
        args: ["--automation"],
      },
    },
  ],
};

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

/** WebDriver is one browser, whose tabs share their cookies and their storage. */
export class WebDriver {
  #home = mkdtempSync(path.join(tmpdir(), "skein-browser-"));
  #output = "";
  #child;
  #exited;
  #url;
  #front;

  constructor(engine) {
    this.engine = engine;
  }

  /** start lets the driver listen on a free port of 127.0.0.1. more has further capabilities. */
  async start(more = {}) {
    const port = await freePort();
    const [[program, ...args], capabilities] = engines[this.engine](port, this.#home);
    this.#child = spawn(program, args, { detached: true }); // its group contains the browser
    this.#exited = once(this.#child, "exit");
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream.on("data", (data) => (this.#output += data));
    this.#url = `http://127.0.0.1:${port}`;
    await eventually(`the driver of ${this.engine}`, () => {
      if (this.#child.exitCode !== null) throw new Error(`run .ci/install clients: ${this.#output}`);
      return this.#call("GET", "/status").catch(() => false);
    }, installation);
    const alwaysMatch = { ...capabilities, ...more };
    const { sessionId } = await this.#call("POST", "/session", { capabilities: { alwaysMatch } });
    this.#url += `/session/${sessionId}`;
  }

  async stop() {
    if (this.#child.exitCode === null) {
      await this.#call("DELETE", "").catch(() => {}); // there may be no session
      process.kill(-this.#child.pid, "SIGTERM");
      await this.#exited;
    }
    rmSync(this.#home, { recursive: true, force: true, maxRetries: 10 });
  }

  async #call(method, route, body) {
    const headers = { "content-type": "application/json" };
    const response = await fetch(this.#url + route, { method, headers, body: body && JSON.stringify(body) });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`${this.engine}: ${route}: ${value.message}\n${this.#output.slice(-2000)}`);
    return value;
  }

  /** tab opens a tab. Each of its functions brings it to the front. WebKit never shows a tab, so it gets a window. */
  async tab() {
    const { handle } = await this.#call("POST", "/window/new", { type: this.engine === "webkit" ? "window" : "tab" });
    const post = async (route, body) => {
      if (this.#front !== handle) await this.#call("POST", "/window", { handle });
      this.#front = handle;
      return this.#call("POST", route, body);
    };
    return {
      close: async () => {
        await post("/execute/sync", { script: "", args: [] });
        const [other] = await this.#call("DELETE", "/window");
        await this.#call("POST", "/window", { handle: (this.#front = other) }); // a new tab needs a current one
      },
      visit: (url) => post("/url", { url }),
      run: (action, ...args) => post("/execute/sync", { script: `return (${action})(...arguments)`, args }),
    };
  }
}
