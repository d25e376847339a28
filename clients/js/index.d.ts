/** ResumableChannel is the part of a Channel of phoenix.js that resume needs. */
export interface ResumableChannel {
  join(timeout?: number): unknown;
  leave(timeout?: number): unknown;
  onError(callback: (reason?: any) => void): unknown;
}

export interface ResumeOptions {
  /**
   * The position after which the first join continues, for example from your backend
   * together with the state of the page. The default is the time of the first join.
   */
  since?: string | null;
  /**
   * Called after a join if messages may be missing: load the current state from your
   * backend. Later messages are delivered as usual.
   */
  onGap?: () => void;
  /**
   * Called whenever the page has to load its state: after the first join, unless `since` is
   * set, and after each gap.
   */
  onLoad?: () => void;
}

export interface Resumption {
  /** The position of the last message. It is null before the first join, and if the topic has no history. */
  readonly cursor: string | null;
}

/**
 * Lets a channel receive the messages that it missed while it was not joined, in order and
 * before new ones. Call it before `channel.join()`.
 */
export function resume(channel: ResumableChannel, options?: ResumeOptions): Resumption;

/** AuthenticatedSocket is the part of a Socket of phoenix.js that authenticate needs. */
export interface AuthenticatedSocket {
  connect(): unknown;
  disconnect(): unknown;
}

export interface AuthenticateOptions {
  /** The URL parameter for the token. The default is `authToken` with phoenix 1.8, and the parameter `token` with 1.7. */
  param?: string;
  /** Called if getToken fails; it is called again later. The default is `console.error`. */
  onError?: (error: unknown) => void;
}

/**
 * Connects a socket with a token of getToken, and gets a new one when it expires, also while
 * the socket is offline. Call it before `socket.connect()`.
 */
export function authenticate(socket: AuthenticatedSocket, getToken: () => string | Promise<string>, options?: AuthenticateOptions): void;

/** Random times between attempts, as options for Socket: `new Socket(url, { ...backoff })`. */
export const backoff: {
  reconnectAfterMs(tries: number): number;
  rejoinAfterMs(tries: number): number;
};
