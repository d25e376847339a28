// The data that the server and the pages exchange.

import type { InferUIMessageChunk, UIMessage } from "ai";

export type Status = "running" | "done" | "stopped" | "failed";

/** Message is a question or an answer. Only answers have a status. */
export type Message = UIMessage<{ status: Status }>;

/** Chunk is one step of an answer, such as a few words or the result of a tool. */
export type Chunk = InferUIMessageChunk<Message>;

/** Batch is a part of an answer. `start` is the number of chunks before it. */
export interface Batch {
  start: number;
  chunks: Chunk[];
}

export interface Chat {
  id: string;
  messages: Message[];
}

export function isRunning(message: Message): boolean {
  return message.metadata?.status === "running";
}
