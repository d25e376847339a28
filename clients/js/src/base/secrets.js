// The errors of WebSocket and fetch can quote the URL or the subprotocol, and both can have a token.

// This matches the query of a URL, and the subprotocol that carries a token.
const secretParts = /(\?(?=\S*=)|base64url\.bearer\.phx\.)\S+/g;

/** @type {(text: string) => string} */
const redacted = (text) => text.replace(secretParts, "$1[redacted]");

/**
 * quotesSecret reports whether a value may contain a secret. It also searches the fields of an error, such as cause, or
 * input in Node.
 * @type {(value: unknown, depth?: number) => boolean}
 */
function quotesSecret(value, depth = 0) {
  if (typeof value === "string") return redacted(value) !== value;
  if (typeof value !== "object" || value === null || depth > 3) return false;
  const { message, cause } = Object(value);
  return [message, cause, ...Object.values(value)].some((field) => quotesSecret(field, depth + 1));
}

/**
 * withoutSecrets returns the error of a request unchanged if it quotes no secret. Otherwise it returns a new error with
 * only the name and the redacted message.
 * @type {(error: unknown) => unknown}
 */
export function withoutSecrets(error) {
  if (!quotesSecret(error)) return error;
  const { name = "Error", message = error } = Object(error);
  return Object.assign(new Error(redacted(String(message))), { name });
}
