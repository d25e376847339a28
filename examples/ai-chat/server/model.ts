// The model, its tools and its prompt.

import { convertToModelMessages, type LanguageModel, stepCountIs, streamText, tool } from "ai";
import { z } from "zod";
import type { Chunk, Message } from "../types";
import { scriptedModel } from "./scripted-model";

const model: LanguageModel = scriptedModel;

const tools = {
  weather: tool({
    description: "Returns the weather in a city",
    inputSchema: z.object({ city: z.string() }),
    execute: ({ city }) => ({ city, celsius: 21 }),
  }),
};

const continuation = "You were interrupted. Continue exactly where you stopped, and repeat nothing.";

/** generate answers the last of the earlier messages. `begun` has what an interrupted attempt has written. */
export async function* generate(earlier: Message[], begun: Message, abortSignal: AbortSignal): AsyncIterable<Chunk> {
  const chat = [...earlier, begun].map(withoutLooseEnds);
  const messages = await convertToModelMessages(chat, { tools, ignoreIncompleteToolCalls: true });
  if (messages.at(-1)?.role === "assistant") messages.push({ role: "user", content: continuation });

  const result = streamText({ model, messages, tools, stopWhen: stepCountIs(10), timeout: 3_600_000, abortSignal });
  yield* result.toUIMessageStream<Message>({ sendStart: false, sendFinish: false });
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
