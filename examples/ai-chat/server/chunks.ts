// Functions on the chunks of the AI SDK.

import { type DynamicToolUIPart, type FinishReason, getToolName, readUIMessageStream, type ToolUIPart } from "ai";
import { type Chunk, isWaiting, type Message, openCalls, type Status } from "../types";

/** streamOf is ReadableStream.from, which the types of TypeScript lack. */
export const streamOf: <T>(items: T[] | AsyncIterable<T>) => ReadableStream<T> = Reflect.get(ReadableStream, "from");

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

/** finish returns the last chunks of an attempt. Unless the answer waits, pages must not show any part as busy. */
export async function finish(written: Chunk[], status: Status, finishReason?: FinishReason): Promise<Chunk[]> {
  const last: Chunk = { type: "finish", finishReason, messageMetadata: { status } };
  if (status === "waiting") return [last];

  const answer = await toMessage("", written);
  const calls = openCalls(answer).flatMap((call) => closeCall(call, isWaiting(answer)));
  return [...closeTexts(written), ...calls, last];
}

/** resume returns the first chunks of an attempt. A decided call stays open, so that the SDK carries it out. */
export async function resume(written: Chunk[]): Promise<Chunk[]> {
  const calls = openCalls(await toMessage("", written)).flatMap((call): Chunk[] => {
    if (call.approval?.approved === undefined) return closeCall(call, false);
    if (call.state === "approval-responded") return [];
    return [{ type: "tool-approval-response", approvalId: call.approval.id, approved: true }]; // drops interim results
  });
  return [...closeTexts(written), ...calls];
}

function closeTexts(chunks: Chunk[]): Chunk[] {
  const endings = new Map<string, Chunk>();

  for (const chunk of chunks) {
    if (chunk.type === "text-start" || chunk.type === "reasoning-start") {
      const type = chunk.type === "text-start" ? "text-end" : "reasoning-end";
      endings.set(`${type} ${chunk.id}`, { type, id: chunk.id });
    }
    if (chunk.type === "text-end" || chunk.type === "reasoning-end") endings.delete(`${chunk.type} ${chunk.id}`);
    if (chunk.type === "reset-step") endings.clear();
  }
  return [...endings.values()];
}

function closeCall(call: ToolUIPart | DynamicToolUIPart, wasWaiting: boolean): Chunk[] {
  const { toolCallId } = call;
  const errorText = "The answer was interrupted.";
  const denied: Chunk = { type: "tool-output-denied", toolCallId };

  if (call.state === "input-streaming") {
    return [{ type: "tool-input-error", toolCallId, toolName: getToolName(call), input: {}, errorText }];
  }
  if (call.state === "approval-requested") {
    const reason = "The answer ended without a decision.";
    return [{ type: "tool-approval-response", approvalId: call.approval.id, approved: false, reason }, denied];
  }
  if (call.approval?.approved === false) return [denied];

  const outcome = wasWaiting && call.approval ? "The tool has not run." : "The tool may or may not have run.";
  return [{ type: "tool-output-error", toolCallId, errorText: `${errorText} ${outcome}` }];
}

/** toMessage builds the message that useChat builds from the same chunks. */
export async function toMessage(id: string, chunks: Chunk[]): Promise<Message> {
  const merged: Chunk[] = [];
  for (const chunk of chunks) addChunk(merged, { ...chunk }); // the SDK copies the message for each chunk

  const stream = streamOf(merged);
  const onError = (error: unknown) => console.error(`answer ${id} has an invalid chunk:`, error);

  let message: Message = { id, role: "assistant", parts: [], metadata: { status: "running" } };
  for await (const latest of readUIMessageStream({ message, stream, onError })) message = latest;
  return message;
}
