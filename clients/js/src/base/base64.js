// Older versions of React Native have neither atob nor btoa.

const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/**
 * toBase64 returns base64url without padding.
 * @type {(bytes: Uint8Array) => string}
 */
export function toBase64(bytes) {
  let text = "";
  for (let bit = 0; bit < 8 * bytes.length; bit += 6) {
    const pair = (bytes[bit >> 3] << 8) | bytes[(bit >> 3) + 1];
    text += base64Digits[(pair >> (10 - (bit & 7))) & 63];
  }
  return text;
}

/**
 * fromBase64 reads base64url.
 * @type {(text: string) => Uint8Array}
 */
export function fromBase64(text) {
  const digits = Array.from(text.replace(/=+$/, ""), (digit) => base64Digits.indexOf(digit));
  return Uint8Array.from({ length: (digits.length * 6) >> 3 }, (_, i) => {
    const first = Math.floor((8 * i) / 6);
    return ((digits[first] << 6) | digits[first + 1]) >> (4 - ((8 * i) % 6));
  });
}
