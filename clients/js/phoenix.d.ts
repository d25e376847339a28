// The parts of phoenix.js 1.7 and 1.8 that index.js uses. Several are private there, so
// tests/phoenixjs runs the package with each supported version.

type Params = Record<string, unknown>;

interface JoinReply {
  _skein?: { cursor?: string; recovered?: boolean; connection?: string };
}

export interface Reply {
  status: string;
  response?: { reason?: unknown } | null;
}

export interface Message {
  topic: string;
  event: string;
  payload: Reply & { reason?: string };
  ref: string | null;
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
  timeout: number;
  joinedOnce: boolean;
  stateChangeRefs: string[];
  joinPush: { payload(): Params; receive(status: "ok", callback: (reply: JoinReply | null) => void): unknown };
  rejoinTimer: { reset(): void };
  params(): Params;
  joinRef(): string | null;
  canPush(): boolean;
  isClosed(): boolean;
  isErrored(): boolean;
  isJoined(): boolean;
  isLeaving(): boolean;
  rejoin(): void;
  on(event: "phx_reply", callback: (reply: Reply, ref: string | null) => void): unknown;
  off(event: string, binding: number): void;
  onClose(callback: () => void): unknown;
  onError(callback: (reason: unknown) => void): number;
  push(event: string, payload: unknown, timeout?: number): { receive(status: string, callback: (response: unknown) => void): unknown };
  trigger(event: string, payload: unknown, ref?: string | null, joinRef?: string | null): void;
}

export interface Socket {
  conn: { close(code: number, reason: string): void } | null;
  timeout: number;
  channels: Channel[];
  authToken?: () => string;
  reconnectTimer: { scheduleTimeout(): void };
  params(): Params;
  connect(...args: unknown[]): void;
  disconnect(...args: unknown[]): void;
  channel(...args: unknown[]): Channel;
  isConnected(): boolean;
  makeRef(): string;
  push(message: Outgoing, channel: Channel): void;
  defaultEncoder<T>(message: Outgoing, callback: (frame: ArrayBuffer) => T): T;
  onOpen(callback: () => void): string;
  onClose(callback: (event?: { code?: number }) => void): string;
  onError(callback: (error: unknown) => void): string;
  onMessage(callback: (message: Message) => void): string;
}
