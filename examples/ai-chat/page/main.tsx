// The chat. Its id is in the URL, as in /?chat=holiday.

import { getToolName, isToolUIPart } from "ai";
import { type FormEvent, StrictMode, useState } from "react";
import { createRoot } from "react-dom/client";
import type { Message } from "../types";
import { user } from "./session";
import { useSharedChat } from "./use-shared-chat";

function Chat({ id }: { id: string }) {
  const { messages, status, error, problem, sendMessage, regenerate, stop } = useSharedChat(id);
  const [draft, setDraft] = useState("");
  const [stopError, setStopError] = useState<Error>();
  const busy = status === "submitted" || status === "streaming";

  function submit(event: FormEvent) {
    event.preventDefault();
    if (busy || !draft.trim()) return;
    void sendMessage({ text: draft });
    setDraft("");
  }

  function requestStop() {
    setStopError(undefined);
    stop?.().catch(setStopError);
  }

  return (
    <main>
      <h1>Chat of {user} <small role="status">{problem?.reason}</small></h1>
      <div className="scroller" tabIndex={0}>
        <ol>{messages.map((message) => <Item key={message.id} message={message} />)}</ol>
      </div>
      {error && <p role="alert">{error.message}</p>}
      {busy && stopError && <p role="alert">The answer was not stopped: {stopError.message}</p>}
      <form onSubmit={submit}>
        <input
          aria-label="Question"
          placeholder="Count to 3000 at 80 a second"
          value={draft}
          onChange={(event) => setDraft(event.target.value)}
        />
        <button disabled={busy}>Ask</button>
        <button type="button" disabled={!stop} onClick={requestStop}>Stop</button>
        <button type="button" disabled={busy || messages.length === 0} onClick={() => regenerate()}>Retry</button>
      </form>
    </main>
  );
}

function Item({ message: { id, role, parts, metadata } }: { message: Message }) {
  return (
    <li className={role}>
      {parts.map((part, index) => <Part key={index} part={part} />)}
      {metadata && <footer><b>{metadata.status}</b> <a href={`/plain.html?answer=${id}`}>Without React</a></footer>}
    </li>
  );
}

function Part({ part }: { part: Message["parts"][number] }) {
  if (part.type === "text" || part.type === "reasoning") {
    return <span className={`${part.type} ${part.state ?? "done"}`}>{part.text}</span>;
  }
  if (!isToolUIPart(part)) return null;

  const result = part.errorText ?? JSON.stringify(part.output) ?? "…";
  return <code>{getToolName(part)}({JSON.stringify(part.input)}): {result}</code>;
}

const id = new URLSearchParams(location.search).get("chat") ?? "first";
createRoot(document.getElementById("root")!).render(<StrictMode><Chat id={id} /></StrictMode>);
