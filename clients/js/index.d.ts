/** Parameters of a connection or a join. A function is called for each attempt. */
export type Params = object | (() => object);

/** `closed` is the state before `connect` and after `disconnect`; `waiting` is the pause before the next attempt. */
export type ConnectionState = "closed" | "connecting" | "open" | "waiting";

/** A `waiting` channel joins when the connection is open and its pause is over. A `closed` one never joins again, except by `reload` of its list. */
export type ChannelStatus = "waiting" | "joining" | "joined" | "closed";

/**
 * The URL of a route that responds with `{"token": "..."}` or the token as text, and with 401 or 403 once the login
 * has ended. Or a function that returns the token, which must never come from an HTTP cache.
 */
export type GetToken = string | { readonly href: string } | (() => string | Promise<string>);

export interface ClientOptions {
  /**
   * The user who is logged in, as the server names it. The edge refuses everybody else, so the client never
   * sends, shows or deletes anything of another user. Create a new client for each login. A guest is `""`.
   */
  expectedUser?: string | number;
  /** Where to get a token. The client asks again when the token expires or is refused, and after a failure. */
  getToken?: GetToken;
  /** Keeps unsent messages across a reload, such as `localStorage`. */
  store?: Store;
  /** The parameters of the URL, for your connect handler. */
  params?: Params;
  /** Receives the errors of your functions and of the store, refused connections and joins, each RetryError, and gaps without `onLoad`. The default prints them. */
  onError?: (error: unknown) => void;
  /** The URL parameter for the token. By default, the token is in a header. */
  param?: string;
  /** The beginning of the keys in the store. The default is `skein`. */
  prefix?: string;
  /** The class of the WebSocket, for a platform without a global one. */
  transport?: new (url: string, protocols?: string[]) => unknown;
  /** The time between two heartbeats, and the time within which a frame must follow one. The default is 30,000. */
  heartbeatIntervalMs?: number;
}

/** ChannelClient keeps one connection to Skein, and the channels on it. It has half the size of SkeinClient. */
export class ChannelClient {
  /** url is that of a mount, such as `wss://example.com/socket` or `/socket`. */
  constructor(url: string, options?: Omit<ClientOptions, "store" | "prefix">);
  readonly state: ConnectionState;
  /** Why the latest attempt was refused: `another user`, or `logged out` or any other text for a user who is logged out. Otherwise null. */
  readonly refusal: string | null;
  /** Calls the listener after each change of `state` or `refusal`. The result removes it. */
  onState(listener: (state: ConnectionState) => void): () => void;
  /** Stays connected until `disconnect`. The argument names the user of a client without `expectedUser`, or of its stored messages. */
  connect(user?: string | number | null): void;
  /** Ends the connection, and drops its token. Channels and unsent messages continue after the next `connect` of the same user. */
  disconnect(): void;
  /** Ends the client for good, and waits for its writes. Unsent messages that stay in the store fail with `client closed`, and the others with `channel closed`. It rejects if the store has failed to save or remove one, or takes 10 s. */
  close(): Promise<void>;
  /** Skips the pause before the next attempt, or checks the open connection. In a browser, the client does that itself. */
  networkAvailable(): void;
  /** Gets a new token now, for example after the user's rights have changed. The result is false if there is none, or if a joined channel has not taken it. */
  refreshToken(): Promise<boolean>;
  /** Stays joined to a topic until `leave`. Each call returns its own handle, and all handles of a topic share one channel. */
  join(topic: string, options?: JoinOptions): SkeinChannel;
}

/** SkeinClient is a ChannelClient that also has lists, queries, a store and long-poll, and that the hooks accept. */
export class SkeinClient extends ChannelClient {
  /** url is that of a mount, such as `wss://example.com/socket` or `/socket`. For long-poll, pass a Socket of phoenix.js instead. */
  constructor(url: string | { channel(topic: string, params?: object): unknown }, options?: ClientOptions);
  /** Keeps a list equal to the backend's until `leave`: a load replaces it, and a message replaces or deletes one item. */
  list<Item = any>(topic: string, options: ListOptions<Item> & RenderedData<readonly (Item | Deletion)[]>): SkeinList<Item>;
  /** Keeps the result of a route fresh until `leave`. It loads again after each event `changed` in its topics, and once a minute. */
  query<Data = any>(topics: Topics, options: QueryOptions<Data> & RenderedData<Data>): SkeinQuery<Data>;
}

/** One topic or several. With an empty array, a query only loads and refreshes. */
export type Topics = string | readonly string[];

/** Headers by name, a `Headers` object, or pairs. A header whose value is null or undefined is left out. */
export type RequestHeaders = Readonly<Record<string, string | null | undefined>> | Iterable<readonly [string, string]>;

export interface QueryOptions<Data = any> extends Pick<JoinOptions, "params" | "onError"> {
  /** The URL of any JSON, or a function that returns it. It must not come from a cache or a lagging replica. */
  load: string | { readonly href: string } | ((signal: AbortSignal) => Data | PromiseLike<Data>);
  /** Loads at once, without waiting for the connection and the joins. That result is `stale`, so it costs a second request. With `expectedUser`, that result is shown only if a token or an edge confirms the user. The later loads are the same as without this option. */
  loadEarly?: boolean | undefined;
  /** The milliseconds from one load to the next if nothing changes. The default is 60,000, and `Infinity` means never. */
  refresh?: number;
  /** Further headers for the URL in `load`. A function is called for each request. */
  headers?: RequestHeaders | (() => RequestHeaders | PromiseLike<RequestHeaders>);
  /** Set it to `include` to send cookies to a URL of another origin. */
  credentials?: "include" | "omit" | "same-origin";
}

/** The value of `renderedFor` for public data, which any user may see. */
export const everybody: unique symbol;

/** A user as the server names it, as in `expectedUser`. A guest is `""`. */
export type RenderedFor = string | number | typeof everybody;

/** The options of a query or a list for data that your server has rendered into the page. */
export type RenderedData<Data = unknown> =
  | { initialData?: undefined; renderedFor?: RenderedFor | undefined }
  | {
    /** The result of `load` as your server has rendered it. It is `stale` until the first load. */
    initialData: Data | undefined;
    /** The user for whom the server has rendered `initialData`. Nobody else sees it. Take the value from the same response as the data. */
    renderedFor: RenderedFor;
  };

/** What `reload` can replace. The data stays, and is stale until the load has succeeded. */
export interface QueryChanges<Data = any> {
  load?: QueryOptions<Data>["load"];
  topics?: Topics;
}

export interface SkeinQuery<Data = any> {
  /** The latest result, or undefined while the query is `loading`. An unchanged result keeps its identity. */
  readonly data: Data | undefined;
  readonly status: ListStatus;
  /** Why the query is stale, or what has failed while it is loading. Otherwise null. */
  readonly error: ListError | null;
  /** Calls the listener soon, and after changes of `data`, `status` or `error`. The result removes it. */
  onChange(listener: () => void): () => void;
  /**
   * Loads again without a pause, for example after the user's own change, and joins closed channels again.
   * The promise resolves when a load that began after the call has ended, or none can run. It never rejects,
   * and its value is true only if that load has succeeded.
   */
  reload(changes?: QueryChanges<Data>): Reloading;
  /** Ends the query. Other handles of its topics continue. */
  leave(): void;
}

/** Each item has an `id`. It can have a numeric `version`, of which the higher wins, and `deleted: true`. */
export interface ListOptions<Item = any> extends Pick<JoinOptions, "params" | "onRestore" | "onError">, Pick<QueryOptions, "headers" | "credentials" | "loadEarly"> {
  /** The event whose payload is one item. */
  event: string;
  /** The URL of a JSON array of the items, or a function that returns them. They must not come from a cache or a lagging replica. */
  load: string | { readonly href: string } | ((signal: AbortSignal) => readonly (Item | Deletion)[] | PromiseLike<readonly (Item | Deletion)[]>);
  /** A comparison, or the name of a field, with `-` in front for descending order. Ties and the default go by id. */
  sort?: string | ((a: Item, b: Item) => number);
  /** The milliseconds from one load to the next, which repairs changes that nobody has published. The default is 60,000. `Infinity` means never. Only a list that sets a finite value also refills between two refreshes, after deletions. */
  refresh?: number;
}

/** All that a list needs to know about a deleted item. */
export interface Deletion {
  readonly id: string | number;
  readonly version?: number | string;
  readonly deleted: true;
}

/** A list or a query is `loading` until it has data, and later `stale` whenever it may lack a change. */
export type ListStatus = "loading" | "current" | "stale";

/**
 * The result of `reload` is a `Promise<boolean>`. That type would reject an effect or a `void` function that returns it,
 * and a stand-in such as `reload: () => {}`.
 */
export type Reloading = any;

export interface ListError {
  /** Such as `not connected`, `catching up`, `logged out`, the reason of a rejected join, or `/messages: status 500`. */
  readonly reason: string;
  /** The HTTP status of a failed request, as a number. In a rejected join, it is whatever your handler has sent. */
  readonly status?: any;
  readonly [field: string]: unknown;
}

export interface SkeinList<Item = any> {
  /** The sorted items. Each change makes a new array. */
  readonly items: readonly Item[];
  readonly status: ListStatus;
  /** Why the list is stale, or what has failed while it is loading. Otherwise null. */
  readonly error: ListError | null;
  /** The handle of the topic, for `send`, `push`, `presence`, `reload` and other events. */
  readonly channel: SkeinChannel;
  /** Calls the listener soon, and after changes of `items`, `status` or `error`. The messages of a burst share a call. The result removes it. */
  onChange(listener: () => void): () => void;
  /**
   * Loads again, from now on with another `load` if one is given. The items stay, and are stale meanwhile.
   * A closed channel joins again. The promise is like that of a query.
   */
  reload(changes?: { load?: ListOptions<Item>["load"] }): Reloading;
  /** Ends the list, like `leave` of its channel. */
  leave(options?: { discard?: boolean }): void;
}

export interface JoinOptions {
  /** The parameters of the join. Those of the topic's first handle apply. */
  params?: Params;
  /**
   * Loads the state from your backend: after the first join, unless there is a cursor, and whenever
   * messages are missing. Messages wait while it runs. If it fails or takes too long, its signal
   * aborts, and it is called again.
   */
  onLoad?: (signal: AbortSignal) => unknown;
  /** Like `onLoad`, but it is called only if messages may be missing. */
  onGap?: (signal: AbortSignal) => unknown;
  /** Called for each message that the user has left unsent in an earlier page or handle, for example to show it. */
  onRestore?: (message: RestoredMessage) => void;
  /** Receives the errors of this handle instead of `onError` of the client. */
  onError?: (error: unknown) => void;
  /** Stores the cursor, so that a later `join` continues there without `onLoad`. Set it only if the app stores its state too. The default is false. */
  storeCursor?: boolean;
  /** The position of the state that the page already has. */
  since?: string | null;
}

/** SkeinChannel is the handle of one screen for a topic. */
export interface SkeinChannel {
  readonly topic: string;
  readonly state: ChannelStatus;
  /** The response to a rejected join, or the payload with which the server closed the channel. */
  readonly error: { readonly reason?: string; readonly [field: string]: unknown } | null;
  /** The response to the latest join that succeeded, or null. */
  readonly response: any;
  /** The presence list. Each change makes a new array. */
  readonly presence: PresenceEntries;
  /** The position up to which the screen has handled or loaded all messages. */
  readonly cursor: string | null;
  /** False until `onLoad` has succeeded, and again from a gap until the next load has. Without a load, the join is enough. */
  readonly loaded: boolean;
  /** Why the latest load has failed or timed out, or null. */
  readonly loadError: unknown;
  /** Calls `onLoad` again, and aborts a call that is running. */
  reload(): void;
  /** Adds a listener; the result removes it. If the listener returns a promise, the next message of this handle waits for it. */
  on<Payload = any>(event: string, listener: (payload: Payload, cursor: string | null) => unknown): () => void;
  /** Calls the listener soon after `join`, and after each change of `state`, `error`, `presence`, `loaded` or `loadError`. The result removes it. */
  onChange(listener: () => void): () => void;
  /** Repeats a push until it has a final reply, and returns its response. Messages keep their order. It rejects with a SendError. */
  send<Response = any>(event: string, payload?: object, options?: SendOptions): Promise<Response>;
  /** Like `send`, but the caller can also wait for the store. It throws a TypeError for an invalid message. */
  enqueue<Response = any>(event: string, payload?: object, options?: SendOptions): OutgoingMessage<Response>;
  /** Pushes an event once, and ignores the reply. It returns false and sends nothing if the channel is not joined. */
  push(event: string, payload?: object): boolean;
  /** Closes this handle. The unsent messages of the topic are still sent, unless `discard` deletes them. */
  leave(options?: { discard?: boolean }): void;
}

export interface OutgoingMessage<Response = any> {
  readonly key: string;
  /** Resolves when the message is in the store or has arrived, and at once without a store. After an error of the store, the message is still sent. */
  readonly stored: Promise<void>;
  /** Settles like the promise of `send`. */
  readonly response: Promise<Response>;
  /** Ends the attempts with an error named `AbortError`. A message that was sent already can still arrive. */
  cancel(): void;
}

/** One user of a presence list, with one element in `metas` for each of the user's channels. */
export interface PresenceEntry<Meta = Record<string, unknown>> {
  readonly key: string;
  readonly metas: readonly (Meta & { readonly phx_ref: string })[];
}

/** A presence list. */
export type PresenceEntries<Meta = Record<string, unknown>> = readonly PresenceEntry<Meta>[] & {
  /** The number of users. It is set only while the list is too large to be sent, and the array is therefore empty. */
  readonly count?: number;
};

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
  /** Receives the errors of listeners, `onLoad` and `onGap`, and gaps without these two. The default prints them. */
  onError?: (error: unknown) => void;
}

export interface Resumption {
  /**
   * The position up to which the page has all messages. It does not pass a gap until `onLoad` and `onGap`
   * have succeeded. It is null before the first load, and if the topic has no history.
   */
  readonly cursor: string | null;
  /** False until `onLoad` has succeeded, and again from a gap until the next load has. */
  readonly loaded: boolean;
  /** Why the latest load has failed or timed out, or null. */
  readonly loadError: unknown;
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
  /** The `reason` of the reply or else its status, or one of `queue full`, `channel closed`, `client closed`, `user changed` and `message too large`. */
  readonly reason: string;
  /** The status of the reply, if there is one. */
  readonly status?: string;
  /** The response of the reply, if there is one. */
  readonly response?: any;
}

/** `onError` receives this once for a message that has failed three times in a row. The client keeps trying. */
export interface RetryError extends Error {
  readonly name: "RetryError";
  /** Why the latest attempt has failed, such as `timeout` or `unavailable`. */
  readonly reason: string;
  readonly topic: string;
  readonly event: string;
  readonly payload: unknown;
  readonly key: string;
  /** Ends the attempts, so that later messages can follow. The promise of `send` rejects with an error named `AbortError`. */
  cancel(): void;
}

/**
 * Store keeps strings. `sessionStorage`, `localStorage` and the `AsyncStorage` of React Native are stores. If tabs
 * share your own, let it list its keys with `keys()` or `getAllKeys()`, which may return a promise. With
 * `multiGet(keys)`, which returns pairs of a key and its value, a long queue is restored faster.
 */
export interface Store {
  getItem(key: string): string | null | undefined | Promise<string | null | undefined>;
  setItem(key: string, value: string): unknown;
  removeItem(key: string): unknown;
  // They are not typed as methods, because the stores of existing programs can have any members of these names.
  keys?: unknown;
  multiGet?: unknown;
}

/** An unsent message of an earlier page. */
export interface RestoredMessage {
  readonly event: string;
  readonly payload: unknown;
  readonly key: string;
  /** Settles like the promise of `send`. */
  readonly reply: Promise<unknown>;
  /** Ends the attempts, and removes the message from the store. `reply` rejects with an error named `AbortError`. */
  cancel(): void;
}

export interface PersistOptions {
  /** Stores the cursor of `resume`, so that a later channel continues there without `onLoad`. Set it only if the app stores its state too. The default is false. */
  cursor?: boolean;
  /** The beginning of the keys in the store. The default is `skein`. */
  prefix?: string;
  /** Called for each unsent message of an earlier page, for example to show it. The package sends it again. */
  onRestore?: (message: RestoredMessage) => void;
  /** Receives the errors of the store, and without `onRestore` those of restored messages. The default is `console.error`. */
  onError?: (error: unknown) => void;
}

/**
 * Keeps the unsent messages of `send` in a store, so that they survive a reload.
 * Call it before `channel.join()`.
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
   * channels and later joins. The result is false if getToken failed, or if a joined channel has not taken the token.
   */
  refresh(): Promise<boolean>;
}

/**
 * Connects a socket with a token of getToken. It gets a new one when the token expires, does not
 * allow a join, or a backend disconnects the client. Call it before `socket.connect()`.
 */
export function authenticate(socket: AuthenticatedSocket, getToken: GetToken, options?: AuthenticateOptions): Authentication;

/**
 * Names the user who is logged in, so that unsent messages never go out under another one. Only
 * `expectedUser` of a SkeinClient also protects messages from before the first connection.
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
  /** The user who is logged in, as the server names it. The edge rejects the stream of anybody else. */
  expectedUser?: string | number;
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
  /** False until `onLoad` has succeeded for each topic, and again from a gap until the next load has. */
  readonly loaded: boolean;
  /** Why the latest load of a topic has failed or timed out, or null. */
  readonly loadError: unknown;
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
  getToken: GetToken | null | undefined,
  listeners: Record<string, ((event: StreamEvent) => unknown) | undefined>,
  options?: FollowOptions | string,
): Following;
