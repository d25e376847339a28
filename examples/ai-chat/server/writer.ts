// Runs the model for each answer, independently of any request or page.

import { EventEmitter, once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import type { FinishReason } from "ai";
import { type Batch, type Chunk, openCalls } from "../types";
import { type Answer, claim, readChunks, release, save } from "./answers";
import { readChat } from "./chats";
import { addChunk, finish, resume, toMessage } from "./chunks";
import { pool } from "./database";
import { generate, statusOf } from "./model";
import { inlinePhotos } from "./photos";
import { beforeExit, isGraceOver, isStopping } from "./shutdown";

const maxAttempts = 5; // an answer that crashes the server must not do so forever

/** startWriter looks for answers at an interval in milliseconds, until the process is told to stop. */
export async function startWriter(interval: number): Promise<void> {
  let delay = interval;
  while (!isStopping()) {
    const result = await Promise.race([writeAnswers(), pause(10_000)]); // a dead connection can hang for minutes
    delay = result === "failed" ? Math.min(2 * delay, 5000) : interval;
    await pause(delay);
  }
}

/** writeAnswers begins to write the new answers, those that have their decisions, and those whose process has gone. */
export async function writeAnswers(): Promise<"failed" | void> {
  if (isGraceOver()) return;

  const claiming = claim().then((answers) => answers.forEach((answer) => beforeExit(write(answer))), (error) => {
    const hint = process.env.SKEIN_DATABASE ? "" : " (SKEIN_DATABASE is not set)";
    console.error(`cannot look for answers in the database${hint}: ${error.message || error.code}`);
    return "failed" as const;
  });
  await beforeExit(claiming);
  return claiming;
}

/** write makes one attempt. If it throws, the next one begins when the lease has expired. */
async function write(answer: Answer): Promise<void> {
  const { id, owner, chat } = answer;
  const saved = (await readChunks(pool, owner, id)) ?? [];

  const pauses = saved.filter(({ type }) => type === "start").length; // each has needed an attempt too
  if (answer.attempt - pauses > maxAttempts) {
    console.error(`answer ${id} has failed after ${maxAttempts} attempts`);
    await save(answer, { start: saved.length, chunks: await finish(saved, "failed", "error") });
    return;
  }

  const messages = await readChat(pool, owner, chat);
  if (messages.pop()?.id !== id) return; // a later question has ended it
  const earlier = await Promise.all(messages.map((message) => inlinePhotos(owner, message)));
  const unsaved = await resume(saved);
  const begun = await toMessage(id, [...saved, ...unsaved]);

  const model = new AbortController();
  const progress = new EventEmitter().setMaxListeners(0);

  /** keyOf waits until a call is stored. A later attempt then runs that very call, and gets the same key. */
  async function keyOf(toolCallId: string): Promise<string> {
    const isOfCall = (item: object) => "toolCallId" in item && item.toolCallId === toolCallId;
    for (;;) {
      await once(progress, "saved", { signal: model.signal });
      const call = !unsaved.some(isOfCall) && openCalls(await toMessage(id, saved)).find(isOfCall);
      if (!call) continue;
      if (!call.approval) throw new Error(`${call.type} needs an entry in toolApproval to get a key`);
      return `${id}:${call.approval.id}`; // unlike the ids of some providers, an approval's id is never reused
    }
  }

  let reason: FinishReason | undefined;
  void collect(generate(earlier, begun, { user: owner, keyOf }, model.signal), unsaved).then((end) => (reason = end));

  try {
    while (!isGraceOver()) {
      await pause(100);
      const chunks = unsaved.splice(0);
      if (reason) chunks.push(...(await conclude([...saved, ...chunks], reason)));

      const isOurs = await saveWithRetries(answer, { start: saved.length, chunks });
      if (!isOurs || chunks.at(-1)?.type === "finish") return;
      saved.push(...chunks);
      progress.emit("saved");
    }
  } finally {
    model.abort();
  }

  console.error(`answer ${id} has outlasted the grace period, and continues in another process`);
  await release(pool, answer);
}

/** collect reads the model's chunks as fast as they come, and returns how the model has ended. */
async function collect(chunks: AsyncIterable<Chunk>, unsaved: Chunk[]): Promise<FinishReason> {
  const requests: Chunk[] = []; // pages get them last, when the answer can take their decisions

  try {
    for await (const chunk of chunks) {
      if (chunk.type === "error" || chunk.type === "abort") break; // streamText logs the error
      if (chunk.type === "finish") {
        unsaved.push(...requests);
        return chunk.finishReason ?? "other";
      }

      if (chunk.type === "tool-approval-request" && !chunk.isAutomatic) requests.push(chunk);
      else addChunk(unsaved, chunk);
    }
  } catch (error) {
    console.error("the model has failed:", error);
  }
  return "error";
}

async function conclude(written: Chunk[], reason: FinishReason): Promise<Chunk[]> {
  return finish(written, statusOf(await toMessage("", written), reason), reason);
}

/** saveWithRetries outlasts a short outage of the database, which must not interrupt the model or a tool. */
async function saveWithRetries(answer: Answer, batch: Batch): Promise<boolean> {
  for (let tries = 1; ; tries++) {
    try {
      return await save(answer, batch);
    } catch (error) {
      if (tries === 20) throw error;
      console.error(`cannot save answer ${answer.id}, trying again: ${error}`);
      await pause(100 * tries);
    }
  }
}
