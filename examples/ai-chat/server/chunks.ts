// Functions on the chunks of the AI SDK.

import { readUIMessageStream } from "ai";
import type { Chunk, Message } from "../types";

/** addChunk appends a chunk to a list. It merges consecutive tokens, so that pages have less to process. */
export function addChunk(chunks: Chunk[], chunk: Chunk): void {
  const last = chunks.at(-1);

  if (last && "delta" in last && "delta" in chunk && last.type === chunk.type && last.id === chunk.id) {
    last.delta += chunk.delta;
    last.providerMetadata = chunk.providerMetadata ?? last.providerMetadata;
  } else if (last && "inputTextDelta" in last && "inputTextDelta" in chunk && last.toolCallId === chunk.toolCallId) {
    last.inputTextDelta += chunk.inputTextDelta;
  } else {
    chunks.push(chunk);
  }
}

/** closeParts returns the chunks that end the open parts of an answer. Pages would show them as busy forever. */
export function closeParts(chunks: Chunk[]): Chunk[] {
  const errorText = "The answer was interrupted.";
  const endings = new Map<string, Chunk>();

  for (const chunk of chunks) {
    switch (chunk.type) {
      case "text-start":
        endings.set(`text-end ${chunk.id}`, { type: "text-end", id: chunk.id });
        break;
      case "reasoning-start":
        endings.set(`reasoning-end ${chunk.id}`, { type: "reasoning-end", id: chunk.id });
        break;
      case "text-end":
      case "reasoning-end":
        endings.delete(`${chunk.type} ${chunk.id}`);
        break;
      case "tool-input-start":
        endings.set(chunk.toolCallId, { ...chunk, type: "tool-input-error", input: {}, errorText });
        break;
      case "tool-input-available":
        endings.set(chunk.toolCallId, { type: "tool-output-error", toolCallId: chunk.toolCallId, errorText });
        break;
      case "tool-output-available":
        if (!chunk.preliminary) endings.delete(chunk.toolCallId);
        break;
      case "tool-input-error":
      case "tool-output-error":
        endings.delete(chunk.toolCallId);
        break;
      case "finish-step":
        endings.clear();
        break;
    }
  }
  return [...endings.values()];
}

/** toMessage builds the message that useChat builds from the same chunks. */
export async function toMessage(id: string, chunks: Chunk[]): Promise<Message> {
  const merged: Chunk[] = [];
  for (const chunk of chunks) addChunk(merged, { ...chunk }); // the SDK copies the message for each chunk

  const stream = new ReadableStream<Chunk>({
    start(controller) {
      for (const chunk of merged) controller.enqueue(chunk);
      controller.close();
    },
  });
  const onError = (error: unknown) => console.error(`answer ${id} has an invalid chunk:`, error);

  let message: Message = { id, role: "assistant", parts: [] };
  for await (const latest of readUIMessageStream({ message, stream, onError })) message = latest;
  return message;
}
