// The messages of a chat, and what the user can do with them.

import { type DynamicToolUIPart, getToolName, isToolUIPart, type ToolUIPart } from "ai";
import { useState } from "react";
import type { Message } from "../types";
import { type Draft, draftOf, Form } from "./form";
import { name } from "./session";
import { useSharedChat } from "./use-shared-chat";

type SharedChat = ReturnType<typeof useSharedChat>;

export default function Chat({ id }: { id: string }) {
  const chat: SharedChat = useSharedChat(id, {
    onToolCall({ toolCall }) {
      if (toolCall.toolName !== "timeZone") return;
      const output = Intl.DateTimeFormat().resolvedOptions().timeZone;
      void chat.addToolOutput({ tool: "timeZone", toolCallId: toolCall.toolCallId, output });
    },
  });
  const { messages, status, error, loading, problem, unsent, stop } = chat;
  const busy = loading || status === "submitted" || status === "streaming";

  // A question that has failed returns to the form.
  const [typed, setTyped] = useState<Draft>();
  const draft = typed ?? draftOf(unsent);
  const isBlank = !draft.text.trim() && draft.files.length === 0;
  const isEdit = messages.some((message) => message.id === draft.messageId);

  function submit() {
    if (busy || isBlank) return;
    const parts = [...draft.files, { type: "text" as const, text: draft.text }];
    void chat.sendMessage(isEdit ? { parts, messageId: draft.messageId } : { parts, id: draft.id });
    setTyped(undefined);
  }

  // Retry sends a failed question again, unless the user has changed it.
  const retry = () => chat.regenerate(typed && { messageId: messages.at(-1)?.id });

  return (
    <main className="chat">
      <h1>Chat of {name} <small role="status">{problem?.reason}</small></h1>
      <div className="scroller" tabIndex={0}>
        <ol>
          {messages.map((message) => {
            const edit = () => setTyped({ ...draftOf(message), messageId: message.id });
            return <Item key={message.id} chat={chat} message={message} edit={isBlank && !busy ? edit : undefined} />;
          })}
        </ol>
      </div>
      {error && <p role="alert">{error.message}</p>}
      <Form draft={draft} isEdit={isEdit} isSending={status === "submitted"} onChange={setTyped} onSubmit={submit}>
        <button disabled={busy}>Ask</button>
        <button type="button" disabled={!stop} onClick={stop}>Stop</button>
        <button type="button" disabled={busy || messages.length === 0} onClick={retry}>Retry</button>
      </Form>
    </main>
  );
}

function Item({ chat, message, edit }: { chat: SharedChat; message: Message; edit?: () => void }) {
  const { id, role, parts, metadata } = message;
  return (
    <li className={role}>
      {parts.map((part, index) => {
        if (part.type === "text" || part.type === "reasoning") {
          return <span key={index} className={`${part.type} ${part.state ?? "done"}`}>{part.text}</span>;
        }
        if (part.type === "file") return <img key={index} src={part.url} alt={part.filename ?? "Photo"} />;
        return isToolUIPart(part) && <Call key={index} chat={chat} call={part} />;
      })}
      {role === "user"
        ? <button className="edit" aria-label="Edit" disabled={!edit} onClick={edit} />
        : <footer><b>{metadata?.status}</b> <a href={`/plain.html?answer=${id}`}>Without React</a></footer>}
    </li>
  );
}

function Call({ chat, call }: { chat: SharedChat; call: ToolUIPart | DynamicToolUIPart }) {
  const { state, approval } = call;
  const decision = approval?.isAutomatic ? undefined : approval?.approved;
  const verdict = decision === undefined ? "…" : decision ? "approved" : (approval?.reason ?? "rejected");
  const decide = (approved: boolean) => chat.addToolApprovalResponse({ id: approval!.id, approved });
  const hasOutputFailed = chat.status === "error" && state === "input-available";

  return (
    <code>
      {getToolName(call)}({JSON.stringify(call.input)}): {call.errorText ?? JSON.stringify(call.output) ?? verdict}
      {state === "approval-requested" && !approval.isAutomatic && (
        <>
          <button onClick={() => decide(true)}>Approve</button>
          <button onClick={() => decide(false)}>Reject</button>
        </>
      )}
      {hasOutputFailed && <button onClick={chat.clearError}>Send again</button>}
    </code>
  );
}
