// Lets useChat of the AI SDK receive its answers through Skein.

import type { ChatTransport } from "ai";
import { type Chat, isRunning, type Message } from "../types";
import { followAnswer } from "./follow";
import { request } from "./request";

export const transport: ChatTransport<Message> = {
  async sendMessages({ chatId, messages }) {
    const answer = await request<{ id: string }>(`/chats/${chatId}`, { question: messages.at(-1) });
    return followAnswer(answer.id);
  },

  async reconnectToStream({ chatId, body }) {
    const known = body as { id: string } | undefined;
    const answer = known ?? (await request<Chat>(`/chats/${chatId}`)).messages.find(isRunning);
    return answer ? followAnswer(answer.id) : null;
  },
};
