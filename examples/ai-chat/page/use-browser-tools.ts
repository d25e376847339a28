// Runs the tools of the browser. useChat would call onToolCall for finished calls too, each time it replays an answer.

import { type ChatOnToolCallCallback, getToolName } from "ai";
import { useEffect, useState } from "react";
import { isWaiting, type Message, undecidedCalls } from "../types";

/** useBrowserTools passes on each call for which an answer waits, once. Its result tells whether a call still runs. */
export function useBrowserTools(
  answer: Message | undefined,
  onToolCall: ChatOnToolCallCallback<Message> | undefined,
  onError: (error: Error) => void,
  hasError: boolean,
) {
  const [started] = useState(new Set<string>());
  const [running] = useState(new Set<string>());

  // When an error is cleared, the calls that still lack their outputs run again.
  useEffect(() => (hasError ? () => started.clear() : undefined), [hasError, started]);

  useEffect(() => {
    if (!answer || !isWaiting(answer) || !onToolCall) return;

    for (const call of undecidedCalls(answer)) {
      const { toolCallId, input, approval } = call;
      const key = `${answer.id} ${answer.parts.indexOf(call)}`; // some providers reuse the ids of calls
      if (approval || started.has(key) || running.has(toolCallId)) continue;

      started.add(key);
      running.add(toolCallId);
      const run = async () => onToolCall({ toolCall: { toolCallId, toolName: getToolName(call), input } });
      void run().catch(onError).finally(() => running.delete(toolCallId));
    }
  }, [answer, onToolCall, onError, hasError, started, running]);

  return (toolCallId: string) => running.has(toolCallId);
}
