// What a channel needs of its store. ChannelStore in ../store implements it, and calls the channel in turn.

import type { Outgoing } from "./message.js";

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
  tellCancelled(message: Outgoing): void;
  tellSent(message: Outgoing, response: unknown): void;
  discard(): void;
  reload(): void;

  /** Reports whether the channel can join. */
  restoreCursor(): boolean;
  saveCursor(): void;
  rewind(): void;

  identified(): void;
  close(): void;
  channelClosed(): void;
}
