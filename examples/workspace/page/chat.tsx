// The chat, and the answers of the assistant in it.

import type { SkeinClient } from "@skein-mesh/client";
import { useChannel, useList } from "@skein-mesh/client/react";
import { useState } from "react";
import { append, type Chunk, maxText, type Message } from "../events";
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
              {text === null ? <Answer client={client} id={id} /> : <p>{text}</p>}
            </li>
          ))}
        </ol>
      </div>
      <Composer send={(event, text) => send(event, { text })} />
    </section>
  );
}

function Answer({ client, id }: { client: SkeinClient; id: number }) {
  const [{ text, gap }, setAnswer] = useState({ text: "", gap: false });
  const chunk = (next: Chunk) => setAnswer((old) => ({ text: append(old.text, next), gap: next.offset > old.text.length }));
  const { status } = useChannel<{ chunk: Chunk }>(client, `answer:${id}`, { on: { chunk } });
  return <p className="streaming">{text}{(gap || status !== "joined") && <small> (waiting)</small>}</p>;
}

function Composer({ send }: { send: (event: "say" | "ask", text: string) => Promise<unknown> }) {
  const [draft, setDraft] = useState("");
  const [unsent, setUnsent] = useState(0);
  const [problem, setProblem] = useState("");

  function submit(event: "say" | "ask") {
    if (!draft.trim()) return;
    setDraft("");
    setProblem("");
    setUnsent((count) => count + 1);
    send(event, draft) // repeats the message until the server has stored or rejected it
      .catch((error: Error) => setProblem(`“${draft}” was not sent: ${error.message}`))
      .finally(() => setUnsent((count) => count - 1));
  }

  return (
    <form onSubmit={(event) => { event.preventDefault(); submit("say"); }}>
      <input aria-label="Message" placeholder="Write or ask" maxLength={maxText} value={draft} onChange={(event) => setDraft(event.target.value)} />
      <button type="button" onClick={() => submit("ask")}>Ask</button>
      <button className="primary">Send</button>
      <output>{problem || (unsent > 0 && `Sending ${unsent}…`)}</output>
    </form>
  );
}
