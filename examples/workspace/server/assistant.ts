// Streams answers. The history of a topic holds the chunks, and the database only the finished text.

import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import type { Client } from "@skein-mesh/server";
import { append, type Chunk } from "../events";
import { finishAnswer, openQuestions, type Question } from "./chat";
import { complete } from "./model";

/** runAssistant answers all open questions, so it also continues after a restart or an error. It never returns. */
export async function runAssistant(skein: Client): Promise<never> {
  const writing = new Set<number>();
  const report = (error: unknown) => console.error(`assistant: ${error}; trying again`);
  for (;;) {
    await pause(500);
    for (const question of (await openQuestions().catch(report)) ?? []) {
      if (writing.has(question.id)) continue;
      writing.add(question.id);
      void write(skein, question).catch(report).finally(() => writing.delete(question.id));
    }
  }
}

async function write(skein: Client, question: Question): Promise<void> {
  const topic = `answer:${question.id}`;
  const { messages } = await skein.history(topic, { limit: 1000 }); // what an earlier attempt has published
  let answer = messages.map(({ payload }): Chunk => payload).reduce(append, "");
  for await (const text of complete(question.question, answer)) {
    // With a key, the client repeats the publish if a router fails.
    await skein.publish(topic, "chunk", { offset: answer.length, text } satisfies Chunk, { idempotencyKey: randomUUID() });
    answer += text;
  }
  await finishAnswer(question, answer);
}
