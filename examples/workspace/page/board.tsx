// Live cursors. Edges relay them, so the server has no code for them.

import type { SkeinClient } from "@skein-mesh/client";
import { useChannel } from "@skein-mesh/client/react";
import { type PointerEvent, useRef, useState } from "react";
import { colorOf } from "./avatar";

/** Position is in percent of the board, because windows differ in size. */
interface Position {
  x: number;
  y: number;
}

const notes = [
  ["Point", "Open a second window with another name. Each one shows the cursor of the other."],
  ["Write", "Go offline, send a message, and return. It arrives once, and you miss nothing."],
  ["Reload", "Reload the page. The chat and the activity come back, and stay live."],
  ["Follow", "The activity below is a plain EventSource, so curl can read it too."],
];

export function Board({ client, users }: { client: SkeinClient; users: string[] }) {
  const [cursors, setCursors] = useState(new Map<string, Position>());
  const { push } = useChannel<{ cursor: Position & { from: string } }, { cursor: Position }>(client, "board", {
    on: { cursor: ({ from, x, y }) => setCursors((old) => new Map(old).set(from, { x: Number(x), y: Number(y) })) },
    onGap: () => setCursors(new Map()), // after a reconnect, the positions are out of date
  });

  // At most 30 pushes per second, of which the last one has the final position.
  const unsent = useRef<Position>(null);
  function move({ currentTarget, clientX, clientY }: PointerEvent) {
    const { left, top, width, height } = currentTarget.getBoundingClientRect();
    if (!unsent.current) {
      setTimeout(() => {
        push("cursor", unsent.current!);
        unsent.current = null;
      }, 1000 / 30);
    }
    unsent.current = { x: (100 * (clientX - left)) / width, y: (100 * (clientY - top)) / height };
  }

  return (
    <section id="board" className="card" aria-label="Board" onPointerMove={move}>
      {notes.map(([title, text]) => <article key={title}><h2>{title}</h2><p>{text}</p></article>)}
      {[...cursors].filter(([user]) => users.includes(user)).map(([user, { x, y }]) => (
        <span key={user} className="cursor" style={{ left: `${x}%`, top: `${y}%`, background: colorOf(user) }}>{user}</span>
      ))}
    </section>
  );
}
