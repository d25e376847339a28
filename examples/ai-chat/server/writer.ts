// Runs the model for each answer, independently of any request or page.

import { setTimeout as pause } from "node:timers/promises";
import type { Chunk, Status } from "../types";
import { type Answer, claim, readChunks, save } from "./answers";
import { readChat } from "./chats";
import { addChunk, closeParts, toMessage } from "./chunks";
import { pool } from "./database";
import { generate } from "./model";

const maxAttempts = 5; // an answer that crashes the server must not do so forever

/** writeAnswers begins to write the new answers, and those whose process has failed. */
export async function writeAnswers(): Promise<void> {
  const answers = await claim().catch((error) => console.error("cannot claim answers:", error));

  for (const answer of answers ?? []) {
    write(answer).catch((error) => console.error(`answer ${answer.id} continues after its lease:`, error));
  }
}

async function write(answer: Answer): Promise<void> {
  if (answer.attempt > maxAttempts) {
    console.error(`answer ${answer.id} has failed after ${maxAttempts} attempts`);
    await save(answer, [], "failed");
    return;
  }

  const earlier = (await readChat(answer.owner, answer.chat)).filter(({ id }) => id !== answer.id);
  const written = (await readChunks(pool, answer.owner, answer.id)) ?? [];
  const unsaved = closeParts(written);
  const begun = await toMessage(answer.id, [...written, ...unsaved]);

  const model = new AbortController();
  let status: Status = "running";
  void collect(generate(earlier, begun, model.signal), unsaved).then((result) => (status = result));

  try {
    for (let running = true; running; ) {
      await pause(100);
      running = await save(answer, unsaved.splice(0), status);
    }
  } finally {
    model.abort();
  }
}

/** collect reads the model's chunks as fast as they come, and returns how the model has ended. */
async function collect(chunks: AsyncIterable<Chunk>, unsaved: Chunk[]): Promise<Status> {
  try {
    for await (const chunk of chunks) {
      if (chunk.type === "error" || chunk.type === "abort") return "failed"; // streamText logs the error
      addChunk(unsaved, chunk);
    }
    return "done";
  } catch (error) {
    console.error("the model has failed:", error);
    return "failed";
  }
}
