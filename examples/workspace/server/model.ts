// Takes the place of a language model, so that the example needs no account.

import { setTimeout as pause } from "node:timers/promises";

/** complete returns an answer word by word. It continues after the text in written. */
export async function* complete(question: string, written: string): AsyncGenerator<string> {
  const answer = `You asked “${question}”, and I have no idea. I am no language model, but I write just as slowly, so reload the page now. ` +
    "Each of my words is a message in a topic with a history. A page that joins late receives the earlier words first, " +
    "and a page that reconnects receives only those that it has missed. If my server restarts, it reads the same history " +
    "and continues in the middle of the sentence. PostgreSQL stores my answer once, after this last word.";
  for (const word of answer.slice(written.length).match(/\s*\S+/g) ?? []) {
    await pause(100);
    yield word;
  }
}
