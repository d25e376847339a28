// The messages of a chat, and what the user can do with them.

import { type DynamicToolUIPart, getToolName, isToolUIPart, type ToolUIPart } from "ai";
import { type MouseEvent, type PropsWithChildren, useRef, useState } from "react";
import { type Message, removalOf } from "../types";
import { type Draft, draftOf, Form } from "./form";
import { request } from "./request";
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
  const { messages, status, error, loading, problem, unsent, isStale, stop } = chat;
  const busy = loading || isStale || status === "submitted" || status === "streaming";
  const scroller = useRef<HTMLDivElement>(null);
  const input = useRef<HTMLInputElement>(null);

  // A question that has failed returns to the form.
  const [typed, setTyped] = useState<Draft>();
  const draft = typed ?? draftOf(unsent);
  const isBlank = !draft.text.trim() && draft.files.length === 0;
  const isEditing = Boolean(draft.removes?.length);
  const canAsk = !busy && !draft.photo;

  /** begin puts a draft into the form. An edit may remove only the answers that the page has at this moment. */
  function begin(next: Draft) {
    setTyped({ ...next, removes: removalOf(messages, next.messageId) });
    input.current?.focus();
  }

  function submit() {
    if (!canAsk || isBlank) return;
    const { id, messageId, removes = [] } = draft;
    const parts = [...draft.files, { type: "text" as const, text: draft.text }];
    const isEdit = messages.some((message) => message.id === messageId);
    void chat.sendMessage(isEdit ? { parts, messageId } : { parts, id }, { body: { removes } });
    setTyped(undefined);
    showEnd();
  }

  function review() {
    chat.clearError();
    if (isEditing) begin(draft);
    scroller.current?.focus(); // in the form, a second Enter would send the edit
    showEnd();
  }

  const showEnd = () => scroller.current?.scrollTo({ top: 0 }); // the column is reversed

  // Retry sends a new question again that has failed, unless the user has changed it. Only Ask sends an edit.
  const retry = () => chat.regenerate(typed || isEditing ? { messageId: messages.at(-1)?.id } : undefined);
  const logOut = () => request("/logout", {}).then(() => location.reload(), (cause) => alert(cause.message));

  return (
    <main className="chat" onClickCapture={ignoreSecondClick}>
      <header>
        <h1>Chat of {name} <small role="status">{problem?.reason}</small></h1>
        <button onClick={logOut}>Log out</button>
      </header>
      <div className="scroller" tabIndex={0} ref={scroller}>
        <ol>
          {messages.map((message) => {
            const edit = isBlank && !busy ? () => begin({ ...draftOf(message), messageId: message.id }) : undefined;
            return (
              <Item key={message.id} chat={chat} message={message} edit={edit}>
                {/* The button is part of the answer that it replaces, so it is not in view without that answer. */}
                {message === messages.at(-1) && <button disabled={busy} onClick={retry}>Retry</button>}
              </Item>
            );
          })}
        </ol>
      </div>
      {error && <p role="alert">{error.message}</p>}
      <Form draft={draft} inputRef={input} isSending={status === "submitted"} onChange={setTyped} onSubmit={submit}>
        <button disabled={!canAsk}>Ask</button>
        <button type="button" disabled={!stop || isStale} onClick={stop}>Stop</button>
        <div className="bar">
          {isEditing && <button type="button" onClick={() => begin(draftOf())}>Cancel</button>}
          {isStale && <button type="button" onClick={review}>Show the chat</button>}
          {status === "submitted" && <output>Sending…</output>}
        </div>
      </Form>
    </main>
  );
}

/** The first half of a double click can move another button under the pointer, such as Approve. */
function ignoreSecondClick(event: MouseEvent) {
  if (event.detail < 2) return;
  event.preventDefault();
  event.stopPropagation();
}

type ItemProps = PropsWithChildren<{ chat: SharedChat; message: Message; edit?: () => void }>;

function Item({ chat, message, edit, children }: ItemProps) {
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
        : <footer><b>{metadata?.status}</b> <a href={`/plain.html?answer=${id}`}>Without React</a>{children}</footer>}
    </li>
  );
}

function Call({ chat, call }: { chat: SharedChat; call: ToolUIPart | DynamicToolUIPart }) {
  const { state, approval } = call;
  const decision = approval?.isAutomatic ? undefined : approval?.approved;
  const verdict = decision === undefined ? "…" : decision ? "approved" : (approval?.reason ?? "rejected");
  const decide = (approved: boolean) => chat.addToolApprovalResponse({ id: approval!.id, approved });
  const hasOutputFailed = chat.status === "error" && !chat.isStale && state === "input-available";

  return (
    <code>
      {getToolName(call)}({JSON.stringify(call.input)}): {call.errorText ?? JSON.stringify(call.output) ?? verdict}
      {state === "approval-requested" && !approval.isAutomatic && (
        <>
          <button disabled={chat.isStale} onClick={() => decide(true)}>Approve</button>
          <button disabled={chat.isStale} onClick={() => decide(false)}>Reject</button>
        </>
      )}
      {hasOutputFailed && <button onClick={chat.clearError}>Send again</button>}
    </code>
  );
}
