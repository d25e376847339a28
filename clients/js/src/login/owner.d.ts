// What this folder needs of a connection. Connection in ../connection implements it, and reports its events in turn.

import type { ConnectionState } from "../../index.js";

export interface Owner {
  isOpen: boolean;
  connector: {
    state: ConnectionState;
    /** Whether a connection is open, or an attempt is under way. */
    busy: boolean;
    /** Calls the application's listeners of the state again. */
    announce(): void;
  };
  wire: {
    timing: { timeout: number };
    /** Returns the token among the parameters of the socket, or else all of them. */
    credentials(): string;
    /** Lets each handshake carry the current token. */
    useToken(current: () => string, param?: string): void;
  };

  report: (error: unknown) => void;
  /** Ends the connection, after which the next one is due. */
  drop(closing: { reason: string }): void;
  /** Lets the channels and queries react to news about the user. */
  identified(): void;
  /** Lets only the queries, the lists and the hooks react to such news. */
  notifyUserListeners(): void;
  /** Gives the latest token to all channels, and reports whether none of them has kept its old one. */
  pushToken(): Promise<boolean>;
}
