/**
 * utf8 returns one character for each byte. Older versions of React Native have no TextEncoder.
 * @type {(text: string) => string}
 */
export function utf8(text) {
  return encodeURIComponent(text).replace(/%(..)/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}

/** @type {(text: string) => Uint8Array} */
export const bytesOf = (text) => Uint8Array.from(utf8(text), (byte) => byte.charCodeAt(0));

/** @type {(bytes: Uint8Array) => string} */
export function textOf(bytes) {
  return decodeURIComponent(Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join(""));
}
