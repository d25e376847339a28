// The adapter hooks into private parts of phoenix.js, which any release can change. Without a hook, the client could
// miss a change of the user or a gap, and go on as if all were well. So it never assumes that a hook works:
// requireParts checks that the parts exist, and HookCheck that phoenix.js still calls them.

/** The parts of a Socket that the adapter replaces, calls or reads, and that each supported version has. */
export const socketParts = [
  "channels", "clearHeartbeats", "closeWasClean", "connectClock", "decode", "defaultEncoder", "encode", "endPointURL",
  "onConnClose", "onConnOpen", "params", "remove", "replaceTransport", "sendBuffer", "stateChangeCallbacks", "teardown",
];

/** The same for a Channel. */
export const channelParts = [
  "bindings", "joinPush", "joinRef", "joinedOnce", "params", "rejoin", "rejoinTimer", "state", "trigger",
];

/** @type {(part: string) => Error} */
function unsupportedError(part) {
  const problem = `this phoenix.js does not use "${part}" as @skein-mesh/client expects, so the client sends nothing`;
  const remedy = "update @skein-mesh/client, install an earlier phoenix, or give SkeinClient a URL";
  return Object.assign(new Error(`${problem}; ${remedy}`), { name: "UnsupportedPhoenixError" });
}

/**
 * requireParts throws unless an object of phoenix.js has all of these parts.
 * @type {(object: object, parts: string[]) => void}
 */
export function requireParts(object, parts) {
  const missing = parts.find((part) => !(part in object));
  if (missing) throw unsupportedError(missing);
}

/**
 * HookCheck finds a hook that phoenix.js has bypassed. Each hook counts its runs. The adapter also listens to the
 * public events of phoenix.js, such as an open socket or a successful join, and each of them takes one run of the hooks
 * that must have preceded it. If no run is left, the check has failed, which is final.
 */
export class HookCheck {
  /** @param {(error: Error) => void} onFailure */
  constructor(onFailure) {
    this.onFailure = onFailure;
    /**
     * The number of each hook's runs that no event has taken.
     * @type {Map<string, number>}
     */
    this.runs = new Map();
    /**
     * The error of the first hook that has failed, or null.
     * @type {Error | null}
     */
    this.error = null;
  }

  /** @type {(hook: string) => void} */
  ran(hook) {
    this.runs.set(hook, (this.runs.get(hook) ?? 0) + 1);
  }

  /**
   * confirm takes one run of each hook, and reports whether the client may continue.
   * @type {(...hooks: string[]) => boolean}
   */
  confirm(...hooks) {
    for (const hook of hooks) {
      const runs = this.runs.get(hook) ?? 0;
      if (runs === 0) this.fail(hook);
      else this.runs.set(hook, runs - 1);
    }
    return this.error === null;
  }

  /** @type {(hook: string) => void} */
  fail(hook) {
    if (this.error) return;

    this.error = unsupportedError(hook);
    this.onFailure(this.error);
  }
}

/**
 * keepHooked puts a hook around a method, and again around each function that is assigned to it later. phoenix.js
 * assigns its serializers whenever the transport changes.
 * @template {object} T
 * @template {keyof T} K
 * @param {T} object
 * @param {K} name
 * @param {(method: T[K]) => T[K]} hookAround
 * @returns {void}
 */
export function keepHooked(object, name, hookAround) {
  /** @type {unknown} */
  let latest;
  /** @type {(method: T[K]) => void} */
  const set = (method) => {
    const hooked = hookAround(method);
    // The assigned function can be an application's wrapper around an earlier hook, which must not run a second time.
    /** @type {(...args: unknown[]) => unknown} */
    const entry = (...args) => Object(entry === latest ? hooked : method).apply(object, args);
    latest = entry;
  };

  set(object[name]);
  Object.defineProperty(object, name, { configurable: true, enumerable: true, get: () => latest, set });
}
