// Takes the place of a language model, so that the example needs no account. It thinks, calls tools, and counts.

import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import type { LanguageModel } from "ai";
import { streamOf } from "./chunks";

type Model = Extract<LanguageModel, { specificationVersion: "v4" }>;
type Call = Parameters<Model["doStream"]>[0];
type Part = Awaited<ReturnType<Model["doStream"]>>["stream"] extends ReadableStream<infer Each> ? Each : never;

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

export const scriptedModel: Model = {
  specificationVersion: "v4",
  provider: "example",
  modelId: "scripted",
  supportedUrls: {},
  doGenerate: () => Promise.reject(new Error("the scripted model only streams")),
  doStream: async (call) => ({ stream: streamOf(respond(call)) }),
};

/** respond continues after whatever the prompt already has of the answer. */
function respond({ prompt, abortSignal }: Call): AsyncGenerator<Part> {
  const asked = prompt.findLastIndex((entry) => {
    return entry.role === "user" && !textOf([entry]).startsWith("You were interrupted.");
  });
  const begun = prompt.slice(asked + 1).filter(({ role }) => role !== "user");
  const question = textOf(prompt.slice(asked, asked + 1));
  if (!begun.some(({ role }) => role === "tool")) return callTools(question, abortSignal);

  const counted = textOf(begun).match(/\d+/g)?.length ?? 0;
  return count(question, counted, abortSignal);
}

function textOf(prompt: Call["prompt"]): string {
  const parts = prompt.flatMap(({ content }) => (typeof content === "string" ? [] : [...content]));
  return parts.map((part) => (part.type === "text" ? part.text : "")).join("");
}

/** callTools looks at the weather, sends mail to each address in the question, and asks for a "time zone" in it. */
async function* callTools(question: string, signal?: AbortSignal): AsyncGenerator<Part> {
  yield { type: "reasoning-start", id: "0" };
  for (const delta of "I can only count, but first I will look at the weather.".split(/(?= )/)) {
    await pause(40, null, { signal });
    yield { type: "reasoning-delta", id: "0", delta };
  }
  yield { type: "reasoning-end", id: "0" };

  yield* callTool("weather", { city: "Oslo" }, signal);
  for (const to of question.match(/\b\w+@[\w.]*\w/g) ?? []) yield* callTool("sendMail", { to }, signal);
  if (question.includes("time zone")) yield* callTool("timeZone", {}, signal);
  yield { type: "finish", finishReason: { unified: "tool-calls", raw: undefined }, usage };
}

async function* callTool(toolName: string, values: object, signal?: AbortSignal): AsyncGenerator<Part> {
  const id = randomUUID();
  const input = JSON.stringify(values);

  yield { type: "tool-input-start", id, toolName };
  for (const delta of input) {
    await pause(20, null, { signal });
    yield { type: "tool-input-delta", id, delta };
  }
  yield { type: "tool-input-end", id };
  yield { type: "tool-call", toolCallId: id, toolName, input };
}

/** count obeys a question such as "Count to 3000 at 80 a second, and fail". Each number is one token. */
async function* count(question: string, counted: number, signal?: AbortSignal): AsyncGenerator<Part> {
  const last = Number(question.match(/to (\d+)/)?.[1] ?? 600);
  const perSecond = Number(question.match(/at ([1-9]\d*)/)?.[1] ?? 40);
  const id = randomUUID();
  const began = performance.now();

  let number = counted;
  try {
    yield { type: "text-start", id };
    while (number < last) {
      const wait = began + (1000 * (number - counted)) / perSecond - performance.now();
      const mustYield = number % 50 === 0; // a model that is late must not block the process
      if (wait > 0 || mustYield) await pause(Math.max(wait, 1), null, { signal });
      yield { type: "text-delta", id, delta: ` ${++number}` };
    }
    if (question.includes("wait")) await pause(3_600_000, null, { signal });
  } finally {
    console.log(`"${question}": the model has counted from ${counted} to ${number}`);
  }

  if (question.includes("fail")) {
    yield { type: "error", error: "the question has asked for a failure" };
    return;
  }
  yield { type: "text-end", id };

  const unified = question.includes("truncate") ? "length" : question.includes("filter") ? "content-filter" : "stop";
  yield { type: "finish", finishReason: { unified, raw: undefined }, usage };
}
