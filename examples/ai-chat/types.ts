// The data that the server and the pages exchange.

import { type InferUIMessageChunk, isToolUIPart, type UIMessage } from "ai";

/** routePrefix begins the path of each route, such as "/api/ai". */
export const routePrefix = "";

export const photoTypes = ["image/jpeg", "image/png", "image/gif", "image/webp"];
export const maxPhotoBytes = 5_000_000;
export const photoRule = "A photo must be a JPEG, PNG, GIF or WebP file of at most 5 MB.";

// With these texts, the server refuses a page that has missed a change of its chat, or of the login.
export const staleChat = "The chat has changed in the meantime. Check it, and try again.";
export const otherUser = "Another user has logged in. Switch back in another tab.";

/** An answer is `waiting` for an approval or for a tool in the browser. The statuses after it are final. */
export type Status = "running" | "waiting" | "done" | "stopped" | "failed" | "truncated" | "filtered";

/** Message is a question or an answer. Only answers have metadata, in which `length` counts their chunks. */
export type Message = UIMessage<{ status?: Status; length?: number }>;

/** Chunk is one step of an answer, such as a few words or the result of a tool. */
export type Chunk = InferUIMessageChunk<Message>;

/** Decision is what a page contributes to a tool call. */
export type Decision = Extract<Chunk, { type: `tool-${"approval-response" | "output-available" | "output-error"}` }>;

/** Batch is a part of an answer. `start` is the number of chunks before it. */
export interface Batch {
  start: number;
  chunks: Chunk[];
}

export interface Chat {
  id: string;
  messages: Message[];
}

/**
 * stateOf names the state of a chat, for the server to compare with what a page has shown. Its last answer suffices,
 * because each question, edit and retry creates one with a new id. The growing text of a running answer does not count.
 * The step of the answer comes first, and the calls that have their decisions follow after commas.
 */
export function stateOf(messages: Message[]): string {
  const answer = messages.at(-1);
  if (!answer) return "empty";

  const step = isRunning(answer) ? "running" : `${answer.metadata?.status} ${answer.parts.length}`;
  const calls = isUnfinished(answer) ? answer.parts.filter(isToolUIPart) : [];
  const decided = calls.filter(({ approval, state }) => {
    if (approval) return !approval.isAutomatic && approval.approved !== undefined;
    return isWaiting(answer) && state.startsWith("output-"); // while the answer runs, the backend adds outputs too
  });
  return [`${answer.id} ${step}`, ...decided.map(({ toolCallId }) => toolCallId)].join();
}

/** removalOf names the answers that an edit or a retry of a question removes, each in its state. */
export function removalOf(messages: Message[], questionId?: string): string[] {
  const start = messages.findIndex(({ id, role }) => id === questionId && role === "user");
  const removed = start < 0 ? [] : messages.slice(start);
  return removed.filter(({ role }) => role === "assistant").map((answer) => stateOf([answer]));
}

export const isRunning = (message?: Message): boolean => message?.metadata?.status === "running";
export const isWaiting = (message?: Message): boolean => message?.metadata?.status === "waiting";
export const isUnfinished = (message?: Message): boolean => isRunning(message) || isWaiting(message);

/** openCalls returns the tool calls that have no final result yet. */
export function openCalls({ parts }: Message) {
  return parts.filter(isToolUIPart).filter((call) => {
    return call.state === "output-available" ? call.preliminary : !call.state.startsWith("output-");
  });
}

/** undecidedCalls returns the calls that need an approval, or an output from the browser. */
export function undecidedCalls(message: Message) {
  return openCalls(message).filter(({ state, providerExecuted }) => {
    return state === "approval-requested" || (state === "input-available" && !providerExecuted);
  });
}

const failures: Partial<Record<Status, string>> = {
  failed: "The model has failed.",
  truncated: "The answer was cut off, and is incomplete.",
  filtered: "A content filter has ended the answer.",
};

/** failureOf returns the text of the error with which an answer has ended, if there is one. */
export function failureOf(status?: Status): string | undefined {
  return status && failures[status];
}
