// Shows the same chat on all devices of a user. Each write says which state of the chat the page has shown.

import { useChat, type UseChatHelpers } from "@ai-sdk/react";
import type { ChatInit, ChatRequestOptions, ChatStatus, ChatTransport } from "ai";
import { useMemo, useState } from "react";
import { type Decision, failureOf, isRunning, isWaiting, type Message, staleChat, stateOf } from "../types";
import { insist, request } from "./request";
import { transport } from "./transport";
import { useBrowserTools } from "./use-browser-tools";
import { type Questions, useStoredMessages } from "./use-stored-messages";

type Options = Pick<ChatInit<Message>, "onData" | "onError" | "onFinish" | "onToolCall">;
type Actions = "sendMessage" | "regenerate" | "addToolApprovalResponse" | "addToolOutput" | "clearError";

/** Unsent is a question that the server has not confirmed. It is an edit if it has a `messageId`. */
export type Unsent = Pick<Message, "id" | "parts"> & { messageId?: string };

/** Writes is what has become of the page's writes to one chat. */
interface Writes extends Questions {
  error?: Error;
  unsent?: Unsent;
  isRetry?: boolean;
  /** The state of the chat in which the page has cleared the error. */
  cleared?: string;
}

/** useSharedChat is useChat with the stored messages. While an answer is unfinished, its `stop` ends it everywhere. */
export function useSharedChat(id: string, { onToolCall, ...options }: Options = {}) {
  const [allWrites, setAllWrites] = useState<Record<string, Writes>>({}); // the page can switch between chats
  const writes = allWrites[id] ?? {};
  const note = (change: Writes) => setAllWrites((all) => ({ ...all, [id]: { ...all[id], ...change } }));

  const sendMessages: ChatTransport<Message>["sendMessages"] = async (call) => {
    const shown = call.metadata as Message[];
    const isRetry = call.trigger === "regenerate-message";
    const question = { ...call.messages.at(-1)!, messageId: call.messageId };
    note({ sent: stateOf(shown), isRetry, error: undefined, ...(!isRetry && { unsent: undefined }) });

    const stream = await transport.sendMessages(call).catch((error) => {
      note({ error, ...(!isRetry && { unsent: question }) });
      chat.setMessages(shown);
      void reload();
      throw error;
    });
    note({ accepted: stateOf(shown) });
    return stream;
  };

  const chat = useChat<Message>({ ...options, id, throttle: 50, transport: { ...transport, sendMessages } });
  const { messages, isSending, loading, problem, reload } = useStoredMessages(chat, writes);
  const answer = messages.at(-1);
  const seen = stateOf(messages);
  const isInOnToolCall = useBrowserTools(answer, onToolCall, fail, writes.error !== undefined);

  // If only the response was lost, the question turns up in the chat.
  const { unsent } = writes;
  const hasArrived = !isSending && unsent && !unsent.messageId && messages.some((each) => each.id === unsent.id);
  if (hasArrived) note({ error: undefined, unsent: undefined });

  function fail(error: Error) {
    note({ error });
    options.onError?.(error);
  }

  /** ask lets useChat send a question, an edit or a retry, starting from the messages that the page shows. */
  async function ask(send: (shown: ChatRequestOptions) => Promise<void>) {
    await chat.stop();
    chat.setMessages(messages);
    await send({ metadata: messages });
    chat.clearError(); // an error of useChat would keep the page from following the last answer
  }

  /** post writes to the last answer. An automatic write has no user to repeat it, and may lose to another device. */
  async function post(route: string, decision?: Decision, isAutomatic = false) {
    if (!isAutomatic) note({ error: undefined });
    const send = isAutomatic ? insist : request;
    await send(`/answers/${answer?.id}/${route}`, { seen, decision }).catch((error) => {
      const hasLostRace = isAutomatic && error.message === staleChat;
      if (!hasLostRace) fail(error);
    });
    void reload();
  }

  // useChat keeps a failed question as its last message, so pages send it again with regenerate() or sendMessage().
  // That must not repeat an edit in a chat that has changed, because it would delete the new messages too.
  const isRepeatable = writes.error && !writes.isRetry && (!unsent?.messageId || writes.sent === seen);
  const failed = isRepeatable ? unsent : undefined;

  const actions: Pick<UseChatHelpers<Message>, Actions> = {
    sendMessage: async (message = failed, more = {}) => {
      if (message) await ask((shown) => chat.sendMessage(message, { ...more, ...shown }));
    },
    regenerate: (more) => {
      if (failed && !more?.messageId) return actions.sendMessage(failed, more);
      return ask((shown) => chat.regenerate({ ...more, ...shown }));
    },
    clearError: () => note({ error: undefined, cleared: seen }),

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
  const error = useMemo(() => writes.error ?? (ending ? new Error(ending) : undefined), [writes.error, ending]);
  const idleStatus = error ? "error" : "ready";
  const status: ChatStatus = isSending ? "submitted" : isRunning(answer) ? "streaming" : idleStatus;
  const stop = isRunning(answer) || isWaiting(answer) ? () => post("stop") : undefined;

  return { ...actions, id, messages, status, error, stop, unsent, loading, problem };
}
