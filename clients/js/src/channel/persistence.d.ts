// What a channel needs of its store. ChannelStore in ../store implements it, and calls the channel in turn.

import type { Outgoing } from "./message.js";
import type { Reader } from "./reader.js";

/** Ending is what another tab has done with a stored message. The store cannot tell, because the key is gone anyway. */
export interface Ending {
  /** The id of the message's place in the store. */
  id: string;
  /** If it is false, the message was cancelled. */
  sent: boolean;
  response?: unknown;
}

export interface Persistence {
  /** Whether the queue must wait, because a read can still find earlier or cancelled messages. */
  readonly blocksSending: boolean;
  /** Whether the channel must stay open for the messages that are being read. */
  readonly mayAdd: boolean;

  add(message: Outgoing): void;
  remove(message: Outgoing, replied: boolean): void;
  /** Lets the other tabs know that the application has cancelled a message. */
  tellCancelled(message: Outgoing): void;
  /** Gives the other tabs the response to a message. */
  tellSent(message: Outgoing, response: unknown): void;
  /** Deletes the stored messages, because the application has left with the option discard. */
  discard(): void;
  /** Reads the store again, because another tab may have added messages. */
  reload(): void;

  /** The cursor that was last read or written. */
  readonly cursor: { cursor: string | null } | null;
  /** Gives the stored cursor to a reader that wants it. Returns false if the join must wait for the store. */
  restoreCursor(): boolean;
  saveCursor(): void;
  /** Precedes the end of readers, so that their running listeners can still move the stored cursor. */
  saveLastCursor(leaving: Reader[]): void;
  /** Lets the next join use the stored cursor again. */
  rewind(): void;

  /** Follows news about the user. */
  identified(): void;
  /** Follows the end of the client, after which the unsent messages stay in the store. Returns those it lacks. */
  close(): Promise<Outgoing[]>;
  channelClosed(): void;
}
