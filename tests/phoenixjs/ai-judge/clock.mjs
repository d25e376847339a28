// Virtual time. Importing this file replaces the timers of the process, so it must precede React and the AI SDK.

const real = { setImmediate, setTimeout, clearTimeout };
export const { setTimeout: realTimeout, clearTimeout: clearRealTimeout } = real;

const epoch = Date.UTC(2027, 0, 1);
let timers = []; // the earliest last
let immediates = 0;

export const clock = {
  now: 0,

  /** Real work, such as a query. Time stands still until it has ended. */
  work: [],

  reset() {
    this.now = 0;
    timers = [];
  },

  /** after runs a function later, unless its owner, which is a page or a process, has gone by then. */
  after(delay, run, owner) {
    const timer = { due: this.now + Math.max(Math.ceil(delay) || 0, 0), run, owner, unref: () => timer };
    timers.splice(timers.findLastIndex(({ due }) => due > timer.due) + 1, 0, timer);
    return timer;
  },

  async pass(duration) {
    const end = this.now + duration;
    await this.settle();

    while (timers.at(-1)?.due <= end) {
      const { due, run, owner } = timers.pop();
      this.now = due;
      if (!run || owner?.isGone) continue;
      run();
      await this.settle();
    }
    this.now = end;
  },

  async settle() {
    do {
      while (this.work.length > 0) await this.work.shift()();
      await new Promise(real.setImmediate);
    } while (immediates > 0 || this.work.length > 0);
  },
};

/** timersOf returns the timer functions of a page or a process. */
export function timersOf(owner) {
  const clear = (timer) => timer && (timer.run = null);
  return {
    setTimeout: (run, delay, ...args) => clock.after(delay, () => run(...args), owner),
    setInterval(run, delay) {
      const handle = { run, unref: () => handle };
      const tick = () => handle.run && (clock.after(delay, tick, owner), run());
      clock.after(delay, tick, owner);
      return handle;
    },
    clearTimeout: clear,
    clearInterval: clear,
  };
}

/** pauseOf returns setTimeout of node:timers/promises for a process. */
export function pauseOf(owner) {
  return (delay, value, { signal } = {}) => new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = () => reject(signal.reason);
    signal?.addEventListener("abort", abort);
    clock.after(Math.max(delay, 1), () => (signal?.removeEventListener("abort", abort), resolve(value)), owner);
  });
}

Object.assign(globalThis, timersOf());
Date.now = () => epoch + clock.now;
performance.now = () => clock.now;

globalThis.setImmediate = (run, ...args) => {
  immediates++;
  return real.setImmediate(() => (immediates--, run(...args)));
};

AbortSignal.timeout = (delay) => {
  const controller = new AbortController();
  clock.after(delay, () => controller.abort(new DOMException("signal timed out", "TimeoutError")));
  return controller.signal;
};
