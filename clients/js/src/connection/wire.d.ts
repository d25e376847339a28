// A wire carries frames, and decides nothing about attempts, tokens or users. In ../transport, websocket.js is the
// wire of a SkeinClient with a URL, and phoenix-*.js make a wire of a Socket of phoenix.js.

import type { ChannelStatus } from "../../index.js";
import type { Closing, Params } from "../../phoenix.js";
import type { ChannelState } from "../channel/channel.js";
import type { Connection } from "./connection.js";

export interface Frame {
  topic: string;
  event: string;
  payload: unknown;
  ref: string | null;
  join_ref: string | null;
}

export interface Timing {
  timeout: number;
  heartbeatIntervalMs: number;
  reconnectAfterMs(tries: number): number;
  rejoinAfterMs(tries: number): number;
}

/** Wire calls opened, receive and closed of its Connection. */
export interface Wire {
  readonly connection: Connection;
  readonly timing: Timing;
  /** Whether the wire uses long-poll, which needs no regular heartbeats. */
  readonly polls: boolean;
  /** Returns what the wire sends to identify its user, except for cookies. */
  credentials(): string;
  /** Makes each handshake carry the current token, in the parameter if one is named. */
  useToken(current: () => string, param?: string): void;
  /** Begins a handshake. */
  dial(): void;
  /** Follows a pause, and leads to the next attempt of the Connector. */
  redial(): void;
  /** Ends the connection and its joins at once. No later event of it is reported. */
  hangUp(closing?: Closing): void;
  makeRef(): string;
  write(frame: Frame): void;
  channel(topic: string, params: () => Params): ChannelState;
}

/** ChannelWire calls receive, joined, pause, closed and onChange of its ChannelState. */
export interface ChannelWire {
  readonly topic: string;
  readonly status: ChannelStatus;
  readonly joinRef: string | null;
  /** Returns the parameters of the application. */
  params(): Params;
  join(): void;
  /** Gives up the current join, as if the edge had sent phx_error. */
  abandon(reason: string): void;
  leave(): void;
}
