// What a browser reports about its page and its network. Other platforms have none of these events.

/**
 * watchDevice returns a function that ends the reports.
 * @param {{ wake(networkChanged: boolean): void, offline(): void, suspend(): void }} listener
 * @returns {() => void}
 */
export function watchDevice(listener) {
  const scope = globalThis.window ?? globalThis; // a worker has no window
  const { document } = scope;
  const shown = () => document?.visibilityState !== "hidden" && listener.wake(false);
  /** @type {[EventTarget | undefined, string, () => void][]} */
  const events = [
    [scope, "online", () => listener.wake(true)],
    [scope, "offline", () => listener.offline()],
    [scope, "pagehide", () => listener.suspend()],
    [scope, "pageshow", () => listener.wake(false)],
    [document, "visibilitychange", shown],
    [document, "resume", shown],
  ];
  for (const [target, name, handle] of events) target?.addEventListener?.(name, handle);
  return () => events.forEach(([target, name, handle]) => target?.removeEventListener?.(name, handle));
}

/** @returns {boolean} */
export function pageIsHidden() {
  return (globalThis.window ?? globalThis).document?.visibilityState === "hidden";
}

/**
 * pageIsHiding reports whether the caller runs in a listener of pagehide.
 * @returns {boolean}
 */
export function pageIsHiding() {
  return globalThis.window?.event?.type === "pagehide";
}
