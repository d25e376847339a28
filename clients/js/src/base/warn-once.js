// Warnings that a page gets only once, however often it renders.

/**
 * The subjects of the warnings that were printed.
 * @type {Set<string>}
 */
const warnings = new Set();

/**
 * hasWarned reports whether a warning with this subject was printed.
 * @type {(subject: string) => boolean}
 */
export const hasWarned = (subject) => warnings.has(subject);

/**
 * warnOnce prints a warning, unless one with the same subject was printed before.
 * @type {(subject: string, text: string) => void}
 */
export function warnOnce(subject, text) {
  if (warnings.has(subject)) return;
  warnings.add(subject); // first, because test setups let console.warn throw
  console.warn(text);
}
