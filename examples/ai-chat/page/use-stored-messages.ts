// Combines the stored chat with the answer that useChat streams.

import type { UseChatHelpers } from "@ai-sdk/react";
import { useQuery } from "@skein-mesh/client/react";
import { useEffect, useMemo } from "react";
import { type Chat, isRunning, type Message } from "../types";
import { request } from "./request";
import { client, user } from "./session";

/** useStoredMessages returns the latest state of the chat that the page knows, and follows its running answer. */
export function useStoredMessages(chat: UseChatHelpers<Message>) {
  const streamed = chat.messages.at(-1);
  const isBusy = chat.status === "submitted" || chat.status === "streaming";
  const isSending = isBusy && streamed?.role === "user";

  // Each result notes the last message that the page knew when its load began. It cannot be older than that message.
  const query = useQuery<Chat & { after?: string }>(client, `chat:${user}:${chat.id}`, {
    load: async (signal) => ({ ...(await request<Chat>(`/chats/${chat.id}`, undefined, signal)), after: streamed?.id }),
    refresh: 30_000, // so that a page which misses a change is right within a minute, or says that it is not
  });
  const { reload } = query;
  const stored = query.data?.messages;
  const mayBeOlder = stored?.at(-1)?.id !== streamed?.id && query.data?.after !== streamed?.id;

  const messages = useMemo(() => {
    if (!stored || mayBeOlder || isSending) return chat.messages;

    const last = stored.at(-1);
    const isStreamAhead = streamed && last?.id === streamed.id && lengthOf(streamed) > lengthOf(last);
    return isStreamAhead ? [...stored.slice(0, -1), streamed] : stored;
  }, [stored, mayBeOlder, isSending, chat.messages, streamed]);

  const running = messages.findLast(isRunning)?.id;
  const progress = lengthOf(messages.at(-1));
  const isFollowed = running !== undefined && running === streamed?.id;

  useEffect(() => {
    if (mayBeOlder && !isSending) void reload();
  }, [mayBeOlder, isSending, streamed?.id, reload]);

  useEffect(() => {
    if (isSending) return;
    if (isBusy && !isFollowed) void chat.stop(); // the stream has missed the end

    const hasStreamFailed = isFollowed && chat.status === "error"; // another one would fail too
    if (isBusy || !running || hasStreamFailed) return;
    chat.setMessages(messages);
    void chat.resumeStream({ body: { id: running } });
  }, [isSending, isBusy, isFollowed, running, progress]);

  // A question that takes long hides the changes that are loaded meanwhile.
  const hidesChanges = isSending && query.data?.after === streamed.id;
  const problem = query.error ?? (hidesChanges ? { reason: "still sending" } : null);
  return { messages, isSending, problem, reload };
}

function lengthOf(answer?: Message): number {
  return answer?.metadata?.length ?? 0;
}
