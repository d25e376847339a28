/**
 * utf8 encodes a text as UTF-8, in a string with one character for each byte. It does not use TextEncoder, which older
 * versions of React Native lack.
 * @type {(text: string) => string}
 */
export function utf8(text) {
  return encodeURIComponent(text).replace(/%(..)/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}

/** @type {(text: string) => Uint8Array} */
export const bytesOf = (text) => Uint8Array.from(utf8(text), (byte) => byte.charCodeAt(0));

/**
 * textOf decodes UTF-8, and throws if the bytes are invalid.
 * @type {(bytes: Uint8Array) => string}
 */
export function textOf(bytes) {
  return decodeURIComponent(Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join(""));
}
