// The parts of phoenix.js 1.7 and 1.8 that index.js uses. Several are private there, so
// tests/phoenixjs runs the package with each supported version.

type Params = Record<string, unknown>;

interface JoinReply {
  _skein?: { cursor?: string; recovered?: boolean; connection?: string };
}

interface Message {
  topic: string;
  event: string;
  payload: { reason?: string; status?: string; response?: { reason?: string } };
}

export interface Channel {
  topic: string;
  socket: Socket;
  joinedOnce: boolean;
  stateChangeRefs: string[];
  joinPush: { payload(): Params; receive(status: "ok", callback: (reply: JoinReply | null) => void): unknown };
  params(): Params;
  isJoined(): boolean;
  push(event: string, payload: unknown, timeout?: number): unknown;
  trigger(event: string, payload: unknown, ref?: string | null, joinRef?: string | null): void;
}

export interface Socket {
  conn: unknown;
  timeout: number;
  channels: Channel[];
  authToken?: () => string;
  reconnectTimer: { scheduleTimeout(): void };
  params(): Params;
  connect(...args: unknown[]): void;
  disconnect(...args: unknown[]): void;
  onOpen(callback: () => void): string;
  onMessage(callback: (message: Message) => void): string;
}
