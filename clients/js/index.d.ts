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
   * backend. Later messages are delivered as usual. It is repeated like `onLoad`.
   */
  onGap?: () => unknown;
  /**
   * Called whenever the page has to load its state: after the first join, unless `since` is
   * set, and after each gap. If it throws or its promise rejects, it is called again.
   */
  onLoad?: () => unknown;
  /** Receives the errors of `onLoad` and `onGap`. The default is `console.error`. */
  onError?: (error: unknown) => void;
}

export interface Resumption {
  /**
   * The position up to which the page has all messages. It does not pass a gap until `onLoad` and `onGap`
   * have succeeded. It is null before the first load, and if the topic has no history.
   */
  readonly cursor: string | null;
}

/**
 * Lets a channel receive the messages that it missed while it was not joined, in order and
 * before new ones. Call it before `channel.join()`.
 */
export function resume(channel: ResumableChannel, options?: ResumeOptions): Resumption;

export interface SendOptions {
  /**
   * Identifies the message among those of its user and topic, in 1 to 128 bytes. The default is
   * random. Pass your own to repeat a message after the page was reloaded.
   */
  key?: string;
  /** Ends the attempts, and rejects with its reason. A message that was sent already can still arrive. */
  signal?: AbortSignal;
}

/**
 * Pushes an event, and returns the response of the reply. It repeats the push after reconnects
 * and temporary errors, and keeps the order of its calls for each channel. In a topic with
 * a history, subscribers receive the message once. The payload is JSON, an ArrayBuffer or a view of one.
 */
export function send<Response = any>(channel: ResumableChannel, event: string, payload?: object, options?: SendOptions): Promise<Response>;

/** The error of `send` after a final error, or if the message cannot be sent. */
export class SendError extends Error {
  private constructor();
  /** The `reason` of the reply or else its status, or one of `queue full`, `channel closed`, `user changed` and `message too large`. */
  readonly reason: string;
  /** The status of the reply, if there is one. */
  readonly status?: string;
  /** The response of the reply, if there is one. */
  readonly response?: any;
}

/** Store keeps strings. `sessionStorage`, `localStorage` and the `AsyncStorage` of React Native are stores. */
export interface Store {
  getItem(key: string): string | null | undefined | Promise<string | null | undefined>;
  setItem(key: string, value: string): unknown;
  removeItem(key: string): unknown;
}

/** An unsent message of an earlier page. */
export interface RestoredMessage {
  readonly event: string;
  readonly payload: unknown;
  readonly key: string;
  /** Settles like the promise of `send`. */
  readonly reply: Promise<unknown>;
}

export interface PersistOptions {
  /** Set it to false if the page does not keep its own state, and so needs `onLoad` at each start. The default is true. */
  cursor?: boolean;
  /** The beginning of the keys in the store. The default is `skein`. */
  prefix?: string;
  /** Called for each unsent message of an earlier page, for example to show it. The package sends it again. */
  onRestore?: (message: RestoredMessage) => void;
  /** Receives the errors of the store, and without `onRestore` those of restored messages. The default is `console.error`. */
  onError?: (error: unknown) => void;
}

/**
 * Keeps the unsent messages of `send` and the cursor of `resume` in a store, so that they survive
 * a reload. Call it before `channel.join()`.
 */
export function persist(channel: ResumableChannel, store: Store, options?: PersistOptions): void;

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

export interface Authentication {
  /**
   * Gets a new token now, for example after the user's rights have changed, and gives it to joined
   * channels and later joins. The result is false if getToken failed.
   */
  refresh(): Promise<boolean>;
}

/**
 * Connects a socket with a token of getToken. It gets a new one when the token expires, does not
 * allow a join, or a backend disconnects the client. Call it before `socket.connect()`.
 */
export function authenticate(socket: AuthenticatedSocket, getToken: () => string | Promise<string>, options?: AuthenticateOptions): Authentication;

/**
 * Names the user who is logged in, so that unsent messages never go out under another one. It is
 * needed if the user is not the claim `sub` of a JWT, for example with cookies.
 */
export function identify(socket: AuthenticatedSocket, getUser: () => string | number | null | undefined): void;

/** Random times between attempts, as options for Socket: `new Socket(url, { ...backoff })`. */
export const backoff: {
  reconnectAfterMs(tries: number): number;
  rejoinAfterMs(tries: number): number;
};

/** An event of a stream of server-sent events. */
export interface StreamEvent<Payload = any> {
  /** It is null if the event is about the whole stream. */
  readonly topic: string | null;
  readonly event: string;
  readonly payload: Payload;
}

export interface FollowOptions {
  /** The `cursor` of an earlier `follow`, or the id of an event. For a single topic, it can be the cursor of a publish. */
  since?: string | null;
  /**
   * Called whenever the page has to load the state of a topic: after its first join, unless `since` is
   * set, and after each gap. If it throws or its promise rejects, it is called again.
   */
  onLoad?: (topic: string) => unknown;
  /** Receives the errors of your functions, and rejections that have no listener. The default is `console.error`. */
  onError?: (error: unknown) => void;
  /** The URL parameter for the token. The default is `token`. */
  param?: string;
  /** Set it to `include` to send cookies to another origin. */
  credentials?: "include" | "omit" | "same-origin";
  /** Replaces the global `fetch`, for example to add headers. Its responses must have a readable `body`. */
  fetch?: (url: string, init: any) => Promise<any>;
}

export interface Following {
  /**
   * The position up to which the page has all messages, for the option `since`. It does not pass a gap
   * until `onLoad` has succeeded. It is null before the first load, and if no topic has a history.
   */
  readonly cursor: string | null;
  /**
   * Gets a new token now, for example after the user's rights have changed, and reconnects with it.
   * The result is false if getToken failed.
   */
  refresh(): Promise<boolean>;
  /** Ends the stream. No listener is called afterwards. */
  close(): void;
}

/**
 * Reads the topics of a URL such as `/socket/sse?topic=feed:1` as server-sent events, and calls the
 * listener for the name of each event. It reconnects, resumes and renews its token until it is closed.
 * getToken is null if the stream needs no token. A string instead of the options is `since`.
 */
export function follow(
  url: string | { readonly href: string },
  getToken: (() => string | Promise<string>) | null | undefined,
  listeners: Record<string, ((event: StreamEvent) => unknown) | undefined>,
  options?: FollowOptions | string,
): Following;
