// The parts of phoenix.js 1.7 and 1.8 that the package uses. Several are private there, so
// tests/phoenixjs runs the package with each supported version.

import type { Frame, Timing } from "./src/connection/wire.js";

export type Params = Record<string, unknown>;

// As a method, it accepts functions with any parameters.
export type Listener = { call(...args: unknown[]): unknown }["call"];

export interface JoinReply {
  _skein?: { cursor?: string; recovered?: boolean; connection?: string; refetch_after_ms?: number };
}

export interface Reply {
  status: string;
  response?: { reason?: unknown; retry_after_ms?: unknown } | null;
}

export interface Closing {
  code?: number;
  reason?: string;
  wasClean?: boolean;
}

export interface PollResponse {
  status?: number;
  reason?: string;
  retry_after_ms?: unknown;
}

interface Timer {
  reset(): void;
  scheduleTimeout(): void;
}

export interface Transport {
  readyState: number;
  binaryType: string;
  skipHeartbeat?: boolean;
  timeout?: number;
  onopen(): void;
  onerror(): void;
  onmessage(event: { data: string | ArrayBuffer }): void;
  onclose(event: Closing): void;
  send(data: string | ArrayBuffer): void;
  close(code: number, reason: string): void;
  /** Only long-poll has it. */
  ajax?(method: string, ...args: unknown[]): void;
}

export interface Channel {
  topic: string;
  socket: Socket;
  state: string;
  joinedOnce: boolean;
  timeout: number;
  bindings: { callback: Listener }[];
  joinPush: { recHooks: { callback: Listener }[]; payload(): Params; receive(status: "ok" | "timeout", callback: (reply: JoinReply | null) => void): unknown };
  rejoinTimer: Timer;
  params(): Params;
  joinRef(): string | null;
  join(): unknown;
  rejoin(timeout?: number): void;
  leave(): unknown;
  on(event: string, callback: Listener): unknown;
  onClose(callback: Listener): unknown;
  push(event: string, payload: unknown, timeout?: number): unknown;
  trigger(event: string, payload: unknown, ref?: string | null, joinRef?: string | null): void;
}

export interface Socket extends Timing {
  conn: Transport | null;
  transport: unknown;
  closeWasClean: boolean;
  connectClock: number;
  longpollerTimeout: number;
  establishedConnections: number;
  fallbackTimer?: ReturnType<typeof setTimeout>;
  primaryPassedHealthCheck?: boolean;
  pageHidden?: boolean;
  reconnectWhenHidden?: boolean;
  channels: Channel[];
  sendBuffer: unknown[];
  authToken?: string | (() => string);
  stateChangeCallbacks: Record<string, [string, Listener][]>;
  params(): Params;
  connect(params?: Params | (() => Params)): void;
  disconnect(callback?: () => unknown, code?: number, reason?: string): void;
  teardown(callback?: () => unknown, code?: number, reason?: string): void;
  replaceTransport(transport: unknown): unknown;
  channel(...args: unknown[]): Channel;
  remove(channel: Channel): void;
  transportConnect(): void;
  endPointURL(): string;
  isConnected(): boolean;
  clearHeartbeats(): void;
  makeRef(): string;
  push(frame: Frame): void;
  encode(frame: Frame, callback: (data: string | ArrayBuffer) => unknown): unknown;
  decode(data: string | ArrayBuffer, callback: (frame: Frame) => unknown): unknown;
  defaultEncoder<T>(frame: Frame, callback: (data: ArrayBuffer) => T): T;
  onConnOpen(): void;
  onConnClose(event?: Closing): void;
  onOpen(callback: Listener): string;
  onClose(callback: Listener): string;
  onError(callback: Listener): string;
  onMessage(callback: Listener): string;
}
