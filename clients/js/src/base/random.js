/**
 * A supply of random 32-bit words, which is filled in batches. A call of getRandomValues costs about as much for 256
 * words as for four.
 * @type {number[]}
 */
const randomWords = [];

/**
 * randomKey returns 128 random bits as 28 letters and digits. It uses Math.random on a platform without crypto.
 * @returns {string}
 */
export function randomKey() {
  if (randomWords.length === 0) {
    const words = new Uint32Array(256);
    randomWords.push(...(globalThis.crypto?.getRandomValues(words) ?? words.map(() => Math.random() * 2 ** 32)));
  }
  return randomWords.splice(-4).map((word) => word.toString(36).padStart(7, "0")).join("");
}
