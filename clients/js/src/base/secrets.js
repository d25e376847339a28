// The errors of WebSocket and fetch can quote the URL or the subprotocol, and both can have a token.

const secretParts = /(\?(?=\S*=)|base64url\.bearer\.phx\.)\S+/g;

/** @type {(text: string) => string} */
const redacted = (text) => text.replace(secretParts, "$1[redacted]");

/**
 * quotesSecret searches a value and its fields, such as cause, and input in Node.
 * @type {(value: unknown, depth?: number) => boolean}
 */
function quotesSecret(value, depth = 0) {
  if (typeof value === "string") return redacted(value) !== value;
  if (typeof value !== "object" || value === null || depth > 3) return false;
  const { message, cause } = Object(value);
  return [message, cause, ...Object.values(value)].some((field) => quotesSecret(field, depth + 1));
}

/**
 * withoutSecrets returns the error of a request itself, or a copy without its query.
 * @type {(error: unknown) => unknown}
 */
export function withoutSecrets(error) {
  if (!quotesSecret(error)) return error;
  const { name = "Error", message = error } = Object(error);
  return Object.assign(new Error(redacted(String(message))), { name });
}
