import type { Deletion, ListOptions, PresenceEntries, PresenceEntry, QueryOptions, Reloading, RenderedData, RestoredMessage, SendOptions, SkeinClient, SkeinList, SkeinQuery, Store, Topics } from "./index.js";

export type { PresenceEntries, PresenceEntry };

/** ChannelSocket is the part of a Socket of phoenix.js that the hooks need. */
export interface ChannelSocket {
  channel(topic: string, params?: object): unknown;
}

export interface PresenceOptions {
  /**
   * The parameters of the join. Each join uses the latest values of all hooks of the topic. A change
   * causes no join.
   */
  params?: object;
}

/** `Incoming` maps the names of events to their payloads. */
export interface ChannelOptions<Incoming = Record<string, unknown>> extends PresenceOptions {
  /** The handlers of events. They can change with each render. `cursor` is the position to pass as `since` later. */
  on?: { [Event in keyof Incoming]?: (payload: Incoming[Event], cursor: string | null) => void };
  /** The position of the state that the component already has. It is read when the client or the topic changes. */
  since?: string | null;
  /**
   * Called whenever the component has to load its state: when it begins to receive messages, unless
   * `since` is set, and after each gap. If it throws or its promise rejects, it is called again.
   * The signal aborts when the result is no longer needed.
   */
  onLoad?: (signal: AbortSignal) => unknown;
  /** Called if messages may be missing. It is repeated like `onLoad`. */
  onGap?: (signal: AbortSignal) => unknown;
  /** Keeps the unsent messages of the topic across a reload, such as `sessionStorage`. It is read when the channel is opened. */
  store?: Store;
  /** Called for each unsent message of an earlier page, and with a SkeinClient also of an earlier component. */
  onRestore?: (message: RestoredMessage) => void;
  /** Receives the errors of the handlers, `onLoad` and `onGap`. The default is `onError` of the client, or `console.error`. */
  onError?: (error: unknown) => void;
}

export interface ChannelState {
  /** `idle` means that there is no topic. A `rejected` channel keeps trying to join; a `closed` one does not. */
  readonly status: "idle" | "joining" | "joined" | "rejected" | "closed";
  /** The response to a rejected join, or the payload with which the server closed the channel. */
  readonly error: { readonly reason?: string; readonly [field: string]: unknown } | null;
  /** False until `onLoad` has succeeded, and again from a gap until the next load has. */
  readonly loaded: boolean;
  /** Why the latest load has failed or timed out, or null. */
  readonly loadError: unknown;
}

/** `Outgoing` maps the names of events to their payloads. The functions change only with the client or the topic. */
export interface ChannelHandle<Outgoing = Record<string, object>> extends ChannelState {
  /** Works like `send` of the package. The channel stays open until the promise settles, even after an unmount. */
  readonly send: <Response = unknown>(...args: Arguments<Outgoing, [options?: SendOptions]>) => Promise<Response>;
  /** Pushes an event once, and ignores the reply. It returns false and sends nothing if the channel is not joined. */
  readonly push: (...args: Arguments<Outgoing, []>) => boolean;
}

type Arguments<Events, Rest extends unknown[]> = {
  [Event in keyof Events & string]: [event: Event, payload: Events[Event], ...Rest];
}[keyof Events & string];

/**
 * Joins a topic while the component is mounted, and resumes after reconnects. All hooks with the
 * same client and topic share one channel. Without a client or a topic, it joins nothing.
 */
export function useChannel<Incoming = Record<string, unknown>, Outgoing = Record<string, object>>(
  client: SkeinClient | ChannelSocket | null | undefined,
  topic: string | null | undefined,
  options?: ChannelOptions<Incoming>,
): ChannelHandle<Outgoing>;

export type ListHandle<Item = Record<string, unknown>, Outgoing = Record<string, object>> =
  Pick<SkeinList<Item>, "items" | "status" | "error"> & Pick<ChannelHandle<Outgoing>, "send" | "push"> & Reloadable;

export interface Reloadable {
  /**
   * Loads again with the options of the latest render, and joins a closed channel again. It ignores its arguments, so
   * it can be an `onClick`. The promise resolves when a load that began after the call has ended, or none can run.
   * Its value is true only if that load has succeeded. It never rejects, and an effect may return it.
   */
  readonly reload: () => Reloading;
}

/**
 * Keeps a live list while the component is mounted. Another client, topic or event begins a new list,
 * and another URL in `load` loads again. Without a client or a topic, the list is empty and `loading`,
 * unless it has `initialData` that it may show.
 */
export function useList<Item = Record<string, unknown>, Outgoing = Record<string, object>>(
  client: SkeinClient | ChannelSocket | null | undefined,
  topic: string | null | undefined,
  options: ListOptions<Item> & RenderedData<readonly (Item | Deletion)[]>,
): ListHandle<Item, Outgoing>;

export type QueryHandle<Data = unknown> = Pick<SkeinQuery<Data>, "data" | "status" | "error"> & Reloadable;

/**
 * Keeps the result of a route fresh while the component is mounted. The array of topics can be new in each render.
 * Another URL in `load` loads again. Without a client, or with null for the topics, the query is `loading`,
 * unless it has `initialData` that it may show.
 */
export function useQuery<Data = SkeinQuery["data"]>(
  client: SkeinClient | ChannelSocket | null | undefined,
  topics: Topics | null | undefined,
  options: QueryOptions<Data> & RenderedData<Data>,
): QueryHandle<Data>;

/** Joins a topic like `useChannel`, and returns its presence list. It keeps the last list during a reconnect. */
export function usePresence<Meta = Record<string, unknown>>(
  client: SkeinClient | ChannelSocket | null | undefined,
  topic: string | null | undefined,
  options?: PresenceOptions,
): PresenceEntries<Meta>;

export {}; // keeps Arguments private
