// The chat.

import type { SkeinClient } from "@skein-mesh/client";
import { useList } from "@skein-mesh/client/react";
import { useState } from "react";
import { maxText, type Message } from "../events";
import { Avatar } from "./avatar";

export function Chat({ client }: { client: SkeinClient }) {
  // The outbox publishes the changes of one message in order, so they need no version.
  const { items: messages, status, error, send } = useList<Message>(client, "chat", { event: "message", load: "/messages" });

  return (
    <section id="chat" className="card">
      <h2>Chat {status !== "current" && <small role="status">{error?.reason ?? status}</small>}</h2>
      <div className="scroller" tabIndex={0}>
        <ol aria-label="Messages">
          {messages.map(({ id, author, text }) => (
            <li key={id}>
              <Avatar name={author} />
              <b>{author}</b>
              <p>{text}</p>
            </li>
          ))}
        </ol>
      </div>
      <Composer send={(text) => send("say", { text })} />
    </section>
  );
}

function Composer({ send }: { send: (text: string) => Promise<unknown> }) {
  const [draft, setDraft] = useState("");
  const [unsent, setUnsent] = useState(0);
  const [problem, setProblem] = useState("");

  function submit() {
    if (!draft.trim()) return;
    setDraft("");
    setProblem("");
    setUnsent((count) => count + 1);
    send(draft) // repeats the message until the server has stored or rejected it
      .catch((error: Error) => setProblem(`“${draft}” was not sent: ${error.message}`))
      .finally(() => setUnsent((count) => count - 1));
  }

  return (
    <form onSubmit={(event) => { event.preventDefault(); submit(); }}>
      <input aria-label="Message" placeholder="Write a message" maxLength={maxText} value={draft} onChange={(event) => setDraft(event.target.value)} />
      <button className="primary">Send</button>
      <output>{problem || (unsent > 0 && `Sending ${unsent}…`)}</output>
    </form>
  );
}
