// The model and its prompt.

import { convertToModelMessages, isStepCount, type LanguageModel, streamText, toUIMessageStream } from "ai";
import type { Chunk, Message } from "../types";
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

  const stopWhen = isStepCount(Math.max(stepsLeft(begun), 1));
  const { stream } = streamText({ model, messages, tools, toolApproval, stopWhen, timeout: 3_600_000, abortSignal });
  yield* toUIMessageStream({ stream, tools, sendStart: false }) as unknown as AsyncIterable<Chunk>;
}

/** stepsLeft returns how often the model may still be called for an answer. */
export function stepsLeft({ parts }: Message): number {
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
