// The chat, and the answers of the assistant in it.

import type { SkeinClient } from "@skein-mesh/client";
import { useChannel } from "@skein-mesh/client/react";
import { useState } from "react";
import { append, type Chunk, maxText, type Message } from "../events";
import { Avatar } from "./avatar";

/** merge adds messages by id, because a message can be loaded and also arrive. A finished answer stays finished. */
function merge(old: Message[], more: Message[]): Message[] {
  const byId = new Map<number, Message>();
  for (const message of [...old, ...more]) if (!byId.get(message.id)?.text) byId.set(message.id, message);
  return [...byId.values()].sort((a, b) => a.id - b.id);
}

export function Chat({ client }: { client: SkeinClient }) {
  const [messages, setMessages] = useState<Message[]>([]);
  const add = (more: Message[]) => setMessages((old) => merge(old, more));
  const { send } = useChannel<{ message: Message }, Record<"say" | "ask", { text: string }>>(client, "chat", {
    on: { message: (message) => add([message]) },
    onLoad: async (signal) => add(await (await fetch("/messages", { signal })).json()),
  });

  return (
    <section id="chat" className="card">
      <h2>Chat</h2>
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
  const [answer, setAnswer] = useState("");
  useChannel<{ chunk: Chunk }>(client, `answer:${id}`, { on: { chunk: (chunk) => setAnswer((old) => append(old, chunk)) } });
  return <p className="streaming">{answer}</p>;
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
