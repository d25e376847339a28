// The parts of phoenix.js 1.7 and 1.8 that the package uses. Several are private there, so
// tests/phoenixjs runs the package with each supported version.

type Params = Record<string, unknown>;

export interface JoinReply {
  _skein?: { cursor?: string; recovered?: boolean; connection?: string };
}

export interface Reply {
  status: string;
  response?: { reason?: unknown; retry_after_ms?: unknown } | null;
}

export interface Closing {
  code?: number;
  reason?: string;
}

export interface PollResponse {
  status?: number;
  retry_after_ms?: unknown;
}

export interface Timer {
  timer: ReturnType<typeof setTimeout> | undefined;
  timerCalc(tries: number): number;
  reset(): void;
  scheduleTimeout(): void;
}

export interface Transport {
  close(code: number, reason: string): void;
  /** Only long-poll has it. */
  ajax?(method: string, headers: unknown, body: unknown, onTimeout: () => void, callback: (response: PollResponse | null) => void): void;
}

interface Push {
  receive(status: string, callback: (response: Reply["response"]) => void): Push;
}

interface Outgoing {
  topic: string;
  event: string;
  payload: unknown;
  ref: string;
  join_ref: string | null;
}

export interface Channel {
  topic: string;
  socket: Socket;
  state: string;
  joinedOnce: boolean;
  joinPush: { payload(): Params; receive(status: "ok", callback: (reply: JoinReply | null) => void): unknown };
  rejoinTimer: Timer;
  params(): Params;
  joinRef(): string | null;
  canPush(): boolean;
  isClosed(): boolean;
  isErrored(): boolean;
  isJoined(): boolean;
  isJoining(): boolean;
  isLeaving(): boolean;
  rejoin(timeout?: number): void;
  on(event: "phx_reply", callback: (reply: Reply, ref: string | null) => void): unknown;
  off(event: string, binding: number): void;
  onClose(callback: () => void): unknown;
  onError(callback: (reason: unknown) => void): number;
  push(event: string, payload: unknown, timeout?: number): Push;
  trigger(event: string, payload: unknown, ref?: string | null, joinRef?: string | null): void;
}

export interface Socket {
  conn: Transport | null;
  closeWasClean: boolean;
  establishedConnections: number;
  fallbackTimer: ReturnType<typeof setTimeout> | undefined;
  timeout: number;
  channels: Channel[];
  authToken?: string | (() => string);
  reconnectTimer: Timer;
  params(): Params;
  connect(...args: unknown[]): void;
  disconnect(callback?: () => unknown, ...args: unknown[]): void;
  channel(...args: unknown[]): Channel;
  transportConnect(): void;
  endPointURL(): string;
  isConnected(): boolean;
  makeRef(): string;
  push(message: Outgoing, channel: Channel): void;
  encode(message: Outgoing, callback: (frame: string | ArrayBuffer) => unknown): unknown;
  defaultEncoder<T>(message: Outgoing, callback: (frame: ArrayBuffer) => T): T;
  onOpen(callback: () => void): string;
  onClose(callback: (event?: Closing) => void): string;
  onMessage(callback: () => void): string;
}
