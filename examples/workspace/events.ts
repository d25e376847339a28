// The payloads that the server and the page exchange.

/** Message is a line of the chat. Its text is null while the assistant writes it. */
export interface Message {
  id: number;
  author: string;
  text: string | null;
}

/** Entry is a line of the feed. */
export interface Entry {
  text: string;
  at: string;
}

/** Chunk is the part of an answer that begins at offset. */
export interface Chunk {
  offset: number;
  text: string;
}

/** append adds a chunk to an answer, unless earlier chunks were lost with the history. */
export function append(answer: string, { offset, text }: Chunk): string {
  return offset <= answer.length ? answer.slice(0, offset) + text : answer;
}

/** namePattern matches the names of users. */
export const namePattern = "(?!Assistant$)[\\p{L}\\p{N}][\\p{L}\\p{N} ]{0,19}";

/** maxText is the maximum length of a user's message. */
export const maxText = 1000;
