// The model, its prompt, and the ways in which it ends.

import type { FinishReason, LanguageModel } from "ai";
import { convertToModelMessages, isStepCount, streamText, toUIMessageStream } from "ai";
import { type Chunk, type Message, openCalls, type Status, undecidedCalls } from "../types";
import { scriptedModel } from "./scripted-model";
import { type Caller, toolApproval, toolsOf } from "./tools";

const model: LanguageModel = scriptedModel;

const maxSteps = 20;
const continuation = "You were interrupted. Continue exactly where you stopped, and repeat nothing.";

/** generate answers the last of the earlier messages. `begun` has what earlier attempts have written. */
export async function* generate(earlier: Message[], begun: Message, caller: Caller, abortSignal: AbortSignal) {
  const tools = toolsOf(caller);
  const chat = [...earlier, begun].map(withoutLooseEnds);
  const messages = await convertToModelMessages(chat, { tools, ignoreIncompleteToolCalls: true });
  if (messages.at(-1)?.role === "assistant") messages.push({ role: "user", content: continuation });

  const result = streamText({
    model,
    messages,
    tools,
    toolApproval,
    stopWhen: isStepCount(Math.max(stepsLeft(begun), 1)),
    timeout: 3_600_000,
    abortSignal,
    onToolExecutionEnd({ toolCall, toolOutput }) {
      const hasFailed = toolOutput.type === "tool-error" && !abortSignal.aborted;
      if (hasFailed) console.error(`tool ${toolCall.toolName} has failed in answer ${begun.id}:`, toolOutput.error);
    },
  });

  const onError = () => "The tool has failed."; // the message of an exception can have secrets
  const chunks = toUIMessageStream({ stream: result.stream, tools, sendStart: false, onError });
  for await (const chunk of chunks as unknown as AsyncIterable<Chunk>) {
    // The SDK also says "other" if the provider's stream has ended without giving any reason.
    const isCutOff = chunk.type === "finish" && chunk.finishReason === "other" && !(await result.rawFinishReason);
    yield isCutOff ? ({ ...chunk, finishReason: "interrupted" } satisfies Chunk) : chunk;
  }
}

/** statusOf returns the status of an answer whose model has ended. */
export function statusOf(answer: Message, reason: FinishReason): Status {
  if (reason === "error") return "failed";
  if (reason === "content-filter") return "filtered";
  if (reason === "length" || reason === "interrupted") return "truncated";
  if (reason === "other" && openCalls(answer).length > 0) return "truncated"; // the SDK has not run their tools

  const needsDecisions = undecidedCalls(answer).length > 0;
  if (!needsDecisions && reason !== "tool-calls") return "done";
  return needsDecisions && stepsLeft(answer) > 0 ? "waiting" : "truncated";
}

/** stepsLeft returns how often the model may still be called for an answer. */
function stepsLeft({ parts }: Message): number {
  return maxSteps - parts.filter(({ type }) => type === "step-start").length;
}

/** withoutLooseEnds removes what an interruption leaves and providers reject: empty text, and reasoning alone. */
function withoutLooseEnds(message: Message): Message {
  const filled = message.parts.filter((part) => part.type !== "text" || part.text.trim() !== "");

  const parts = filled.filter(({ type }, index) => {
    if (type !== "reasoning") return true;
    const result = filled.slice(index).find((later) => later.type !== "reasoning");
    return result !== undefined && result.type !== "step-start";
  });
  return { ...message, parts };
}
