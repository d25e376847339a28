// The payloads that the server and the page exchange.

/** Message is a line of the chat. */
export interface Message {
  id: number;
  author: string;
  text: string;
}

/** Entry is a line of the feed. */
export interface Entry {
  text: string;
  at: string;
}

/** namePattern matches the names of users. */
export const namePattern = "[\\p{L}\\p{N}][\\p{L}\\p{N} ]{0,19}";

/** maxText is the maximum length of a user's message. */
export const maxText = 1000;
