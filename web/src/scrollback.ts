// The messages of a room that this tab has received, and the position of the last one,
// stored for a reload. Skein then sends only the messages after it.

import { parseMessage, type Delivery, type Message } from "./room";

const limit = 100;

/** Stored is a message with its delivery, if this tab has sent it. */
export type Stored = Message & { delivery?: Delivery };

/** Entry is a message, or the place of messages that are lost. */
export type Entry = Stored | "gap";

/** recall returns the stored entries of a room. */
export function recall(room: string): Entry[] {
  try {
    const list = JSON.parse(read(key(room)) ?? "[]") as Entry[];
    return list.flatMap((entry): Entry[] => {
      if (entry === "gap") return [entry];
      const message = parseMessage(entry);
      return message ? [{ ...message, delivery: entry.delivery }] : [];
    });
  } catch {
    return [];
  }
}

/** remember stores an entry of a room. */
export function remember(room: string, entry: Entry): void {
  write(key(room), JSON.stringify([...recall(room), entry].slice(-limit)));
}

/** saveDelivery stores what has become of a message from this tab. A late timeout does not undo a delivery. */
export function saveDelivery(room: string, id: string, delivery: Delivery): void {
  write(key(room), JSON.stringify(recall(room).map((entry) => {
    const changes = entry !== "gap" && entry.id === id && entry.delivery !== "delivered";
    return changes ? { ...entry, delivery } : entry;
  })));
}

/** bookmark returns the stored position in a room, or null. */
export const bookmark = (room: string): string | null => read(bookmarkKey(room)) || null;

/** saveBookmark stores the position in a room. */
export const saveBookmark = (room: string, cursor: string | null): void => write(bookmarkKey(room), cursor ?? "");

const key = (room: string): string => `skein.room.${room}`;
const bookmarkKey = (room: string): string => `skein.cursor.${room}`;

function read(name: string): string | null {
  try {
    return sessionStorage.getItem(name);
  } catch {
    return null;
  }
}

function write(name: string, text: string): void {
  try {
    sessionStorage.setItem(name, text);
  } catch {
    // Without storage, a room is empty after a reload.
  }
}
