// The activity feed. It uses only the EventSource of the browser, which resumes by itself.

import { useEffect, useState } from "react";
import type { Entry } from "../events";

export function Feed({ url }: { url: string }) {
  const [entries, setEntries] = useState<Entry[]>([]);
  const [connected, setConnected] = useState(false);
  useEffect(() => {
    let position = "";
    let source = open();
    function open() {
      const next = new EventSource(`${url}&last_event_id=${encodeURIComponent(position)}`);
      next.addEventListener("entry", ({ data, lastEventId }) => {
        position = lastEventId;
        setEntries((old) => [...old, JSON.parse(data).payload].slice(-100));
      });
      next.addEventListener("skein:gap", () => setEntries([])); // the replay of the history follows
      next.onopen = next.onerror = () => setConnected(next.readyState === EventSource.OPEN);
      return next;
    }
    // EventSource stops for good if a proxy responds with an error.
    const timer = setInterval(() => {
      if (source.readyState === EventSource.CLOSED) source = open();
    }, 2000);
    return () => {
      clearInterval(timer);
      source.close();
    };
  }, [url]);

  return (
    <section id="feed" className="card">
      <h2>Activity {!connected && <small role="status">not connected</small>}</h2>
      <ol tabIndex={0} aria-label="Activity">
        {entries.toReversed().map(({ text, at }, i) => (
          <li key={entries.length - i}><time dateTime={at}>{new Date(at).toLocaleTimeString()}</time><p>{text}</p></li>
        ))}
      </ol>
    </section>
  );
}
