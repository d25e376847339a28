// The tools of the model, and which of them need an approval.

import { setTimeout as pause } from "node:timers/promises";
import { tool } from "ai";
import { z } from "zod";

export interface Caller {
  user: string;
  /** keyOf returns an idempotency key for a call, which is the same in each attempt. */
  keyOf(toolCallId: string): Promise<string>;
}

export function toolsOf({ user, keyOf }: Caller) {
  return {
    weather: tool({
      description: "Returns the weather in a city",
      inputSchema: z.object({ city: z.string() }),
      async execute({ city }, { toolCallId }) {
        const key = await keyOf(toolCallId);
        console.log(`${user} starts weather for ${city} with the key ${key}`);
        return { city, celsius: 21 };
      },
    }),

    sendMail: tool({
      description: "Sends an e-mail",
      inputSchema: z.object({ to: z.string() }),
      async execute({ to }, { toolCallId }) {
        const key = await keyOf(toolCallId);
        console.log(`${user} starts sendMail for ${to} with the key ${key}`);
        await pause(2000); // a real tool calls its mail service here, with the header Idempotency-Key
        return { sent: true };
      },
    }),

    // A tool without execute runs in the browser.
    timeZone: tool({
      description: "Returns the user's time zone",
      inputSchema: z.object({}),
      outputSchema: z.string(),
    }),
  };
}

/** Each tool that calls keyOf needs an entry. With "approved", it runs without asking the user. */
export const toolApproval = { weather: "approved", sendMail: "user-approval" } as const;
