// Shows the same chat on all devices of a user. Each write says which state of the chat the page has shown.

import { useChat, type UseChatHelpers } from "@ai-sdk/react";
import type { ChatInit, ChatRequestOptions, ChatStatus, ChatTransport } from "ai";
import { useMemo, useState } from "react";
import { type Decision, failureOf, isRunning, isUnfinished, type Message, staleChat, stateOf } from "../types";
import { insist, request } from "./request";
import { transport } from "./transport";
import { useBrowserTools } from "./use-browser-tools";
import { type Questions, useStoredMessages } from "./use-stored-messages";

type Options = Pick<ChatInit<Message>, "onData" | "onError" | "onFinish" | "onToolCall">;
type Actions = "sendMessage" | "regenerate" | "addToolApprovalResponse" | "addToolOutput" | "clearError";

/** Unsent is a question that the server has not confirmed. An edit has a `messageId`, and what it `removes`. */
export type Unsent = Pick<Message, "id" | "parts"> & { messageId?: string; removes?: string[] };

/** Failure has the id of the last answer that the page showed when the user acted, and of the one that it found. */
interface Failure {
  error: Error;
  time: number;
  shown: string;
  found?: string;
  isOfQuestion?: boolean;
}

/** Writes is what has become of the page's writes to one chat. */
interface Writes extends Questions {
  failure?: Failure;
  unsent?: Unsent;
  /** The state of the chat in which the page has cleared the error. */
  cleared?: string;
}

const lastIdOf = (messages: Message[]): string => messages.at(-1)?.id ?? "none";
const failureIn = (shown: Message[], error: Error) => ({ error, time: performance.now(), shown: lastIdOf(shown) });

/** useSharedChat is useChat with the stored messages. While an answer is unfinished, its `stop` ends it everywhere. */
export function useSharedChat(id: string, { onToolCall, ...options }: Options = {}) {
  const [allWrites, setAllWrites] = useState<Record<string, Writes>>({}); // the page can switch between chats
  const writes = allWrites[id] ?? {};
  const { failure, unsent } = writes;
  const note = (change: Writes) => setAllWrites((all) => ({ ...all, [id]: { ...all[id], ...change } }));

  const sendMessages: ChatTransport<Message>["sendMessages"] = async (call) => {
    const shown = call.metadata as Message[];
    const isRetry = call.trigger === "regenerate-message";
    const { removes } = call.body as Partial<Unsent>;
    const question = { ...call.messages.at(-1)!, messageId: call.messageId, removes };
    note({ sent: stateOf(shown), ...(!isRetry && { unsent: undefined }) });

    const stream = await transport.sendMessages(call).catch((error) => {
      note({ failure: { ...failureIn(shown, error), isOfQuestion: !isRetry }, ...(!isRetry && { unsent: question }) });
      chat.setMessages(shown);
      void reload();
      throw error;
    });
    note({ accepted: stateOf(shown) });
    return stream;
  };

  const chat = useChat<Message>({ ...options, id, throttle: 50, transport: { ...transport, sendMessages } });
  const { messages, isSending, loading, loadBegan, problem, reload } = useStoredMessages(chat, writes);
  const answer = messages.at(-1);
  const seen = stateOf(messages);
  const isInOnToolCall = useBrowserTools(answer, onToolCall, fail, failure !== undefined);

  // If only the response was lost, the question turns up in the chat.
  const hasArrived = !isSending && unsent && !unsent.messageId && messages.some((each) => each.id === unsent.id);
  if (hasArrived) note({ failure: undefined, unsent: undefined });

  // An error outlasts the load that follows it, and ends with the next answer, unless a question is still unsent.
  const last = lastIdOf(messages);
  const mayEnd = failure && !failure.isOfQuestion && !isSending && loadBegan !== undefined && loadBegan >= failure.time;
  if (mayEnd && failure.found !== last) note({ failure: failure.found ? undefined : { ...failure, found: last } });

  // That load can put other messages under a second press, so the page claims none until the user clears the error.
  const isStale = failure !== undefined && (failure.error.message === staleChat || failure.shown !== last);
  const claimed = isStale ? "unchecked" : seen;

  function fail(error: Error) {
    note({ failure: failureIn(messages, error) });
    options.onError?.(error);
    void reload();
  }

  /** ask lets useChat send a question, an edit or a retry, starting from the messages that the page shows. */
  async function ask(send: (all: ChatRequestOptions) => Promise<void>, more?: ChatRequestOptions) {
    await chat.stop();
    if (!isStale) note({ failure: undefined });
    chat.setMessages(messages);
    await send({ ...more, body: { ...more?.body, seen: claimed }, metadata: messages });
    chat.clearError(); // an error of useChat would keep the page from following the last answer
  }

  /** post writes to the last answer. An automatic write has no user to repeat it, and may lose to another device. */
  async function post(route: string, decision?: Decision, isAutomatic = false) {
    if (!isAutomatic && !isStale) note({ failure: undefined });
    const send = isAutomatic ? insist : request;
    await send(`/answers/${answer?.id}/${route}`, { seen: isAutomatic ? seen : claimed, decision }).catch((error) => {
      const hasLostRace = isAutomatic && error.message === staleChat;
      if (!hasLostRace) fail(error);
    });
    void reload();
  }

  // useChat keeps a failed question as its last message, so pages send it again with regenerate() or sendMessage().
  const failed = failure?.isOfQuestion ? unsent : undefined;

  const actions: Pick<UseChatHelpers<Message>, Actions> = {
    sendMessage: async (message = failed, more = {}) => {
      const body = message === failed ? { removes: failed?.removes, ...more.body } : more.body;
      if (message) await ask((all) => chat.sendMessage(message, all), { ...more, body });
    },
    regenerate: (more) => {
      if (failed && !more?.messageId) return actions.sendMessage(failed, more);
      return ask((all) => chat.regenerate(all), more);
    },
    clearError: () => note(failure ? { failure: undefined } : { cleared: seen }),

    addToolApprovalResponse: ({ id: approvalId, approved, reason }) => {
      return post("decisions", { type: "tool-approval-response", approvalId, approved, reason });
    },
    addToolOutput: ({ toolCallId, output = null, errorText }) => {
      const decision: Decision = errorText === undefined
        ? { type: "tool-output-available", toolCallId, output }
        : { type: "tool-output-error", toolCallId, errorText };
      return post("decisions", decision, isInOnToolCall(toolCallId));
    },
  };

  const ending = writes.cleared === seen ? undefined : failureOf(answer?.metadata?.status);
  const cause = failure?.error;
  const error = useMemo(() => {
    return ending ? new Error(cause ? `${cause.message} ${ending}` : ending, { cause }) : cause;
  }, [cause, ending]);
  const idleStatus = error ? "error" : "ready";
  const status: ChatStatus = isSending ? "submitted" : isRunning(answer) ? "streaming" : idleStatus;
  const stop = isUnfinished(answer) ? () => post("stop") : undefined;

  return { ...actions, id, messages, status, error, stop, unsent, isStale, loading, problem };
}
