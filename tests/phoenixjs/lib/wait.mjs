// Functions that wait for a condition or a promise, with a timeout.

const every = 20;

/** timeout bounds waiting, in milliseconds; no test expects it to run out, on any machine. */
export const timeout = 60_000;

/** eventually polls until check returns something true, and returns that. */
export async function eventually(what, check, milliseconds = timeout) {
  const deadline = Date.now() + milliseconds;
  for (;;) {
    const result = await check();
    if (result) return result;
    if (Date.now() > deadline) throw new Error(`timeout after ${milliseconds} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, every));
  }
}

/** within fails when a promise takes too long. */
export async function within(what, promise, milliseconds = timeout) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timeout after ${milliseconds} ms: ${what}`)), milliseconds);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}
