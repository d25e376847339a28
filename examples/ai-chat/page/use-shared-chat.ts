// Shows the same chat on all devices of a user.

import { useChat } from "@ai-sdk/react";
import { useQuery } from "@skein-mesh/client/react";
import { useEffect, useRef } from "react";
import { type Chat, isRunning, type Message } from "../types";
import { request } from "./request";
import { client, user } from "./session";
import { transport } from "./transport";

/** useSharedChat is useChat with the stored messages. While an answer runs, its `stop` ends it everywhere. */
export function useSharedChat(id: string) {
  const chat = useChat<Message>({ id, transport, experimental_throttle: 50 });
  const query = useQuery<Chat>(client, `chat:${user}:${id}`, { load: `/chats/${id}` });
  const stored = query.data?.id === id ? query.data.messages : undefined;
  const running = chat.messages.find(isRunning);
  const previous = useRef(stored);

  useEffect(() => {
    if (!stored || chat.status === "submitted" || chat.status === "streaming") return;
    const hasChanged = stored !== previous.current;
    previous.current = stored;

    const shown = new Set(chat.messages.map((message) => message.id));
    const isBehind = (running && !chat.error) || stored.some((message) => !shown.has(message.id));
    if (!isBehind) return;

    if (hasChanged) chat.clearError(); // a failed retry gets its old answer back, and keeps its error
    chat.setMessages(stored);
    const answer = stored.find(isRunning);
    if (answer) void chat.resumeStream({ body: { id: answer.id } });
  }, [stored, chat.status]);

  const stop = running && (() => request(`/answers/${running.id}/stop`, {}));
  return { ...chat, stop, problem: query.error };
}
