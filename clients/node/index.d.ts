import type { SecureContextOptions } from "node:tls";
import type { ServiceDefinition } from "@grpc/grpc-js";

export interface ClientOptions {
  /**
   * Encrypts the connections. The options are those of `tls.createSecureContext`, such as
   * `{ ca }`. `servername` is the name in the certificates of the routers, if it is not the
   * host of their addresses. `{}` trusts the authorities of Node.
   */
  tls?: SecureContextOptions & { servername?: string };
  /** Sent with every call, without the white space around it; without `tls` only to routers on this machine, unless `insecure` is set. */
  apiKey?: string;
  /** Sends the API key over unencrypted connections, too. */
  insecure?: boolean;
  /** Milliseconds for all attempts of a call. The default is 10,000, or 30,000 for a publish that can safely be sent again. */
  timeout?: number;
  /**
   * The option `failure_timeout` of the fleet in milliseconds, from 3,000 (the default) to 20,000. Set it if the fleet
   * has raised that option, so that calls and subscriptions outlast the same pauses of a router. The amount above 3,000
   * is added to the defaults of `timeout`, and to the time in which the client leaves a router that is lost.
   */
  failureTimeout?: number;
  /**
   * Sends a message again if it may already have been published, for example after a broken
   * connection. Subscribers may then receive it twice. An idempotency key avoids that.
   */
  allowDuplicates?: boolean;
}

/** A JSON object, or bytes, which clients receive in a binary frame. */
export type Payload = object | ArrayBuffer | ArrayBufferView;

export interface PublishOptions {
  /**
   * At most 255 bytes. If the history of the topic has a message with this key, the message is
   * not published again. Therefore the client can repeat the publish whenever its result is
   * unknown. Only topics with a history accept a key.
   */
  idempotencyKey?: string;
  /** The client with this connection id does not receive the message. */
  excludeConnectionId?: string;
  /** The clients of this user do not receive the message. */
  excludeUser?: string;
  /** Delivers the message without storing it in the history of its topic. */
  skipHistory?: boolean;
  /**
   * Names the value that the message updates, in at most 255 bytes. For a client that falls behind,
   * the message replaces a waiting one with the same topic, event and key. It skips the history.
   */
  latestKey?: string;
  /** The W3C trace context that the message continues. OpenTelemetry's `propagation.inject` sets it. */
  traceparent?: string;
  /** The W3C trace state that belongs to `traceparent`. */
  tracestate?: string;
}

export interface OutgoingMessage extends PublishOptions {
  topic: string;
  event: string;
  /** The default is an empty object. */
  payload?: Payload;
}

export interface Receipt {
  /** The id of the router that ordered the message. */
  owner: string;
  /** The position of the message in the history of its topic; empty if it has none. */
  cursor: string;
  /** Why clients may miss the message, such as a topic without a namespace. */
  warning?: string;
}

export interface Message {
  topic: string;
  event: string;
  /** The decoded JSON, or a Buffer. */
  payload: any;
  /** The position in the history of the topic; empty if it has none. */
  cursor: string;
  /** The time at which Skein received the message. */
  published: Date | null;
  /** The W3C trace context, if the trace of the message is recorded. OpenTelemetry's `propagation.extract` reads it. */
  traceparent?: string;
  /** The W3C trace state that belongs to `traceparent`. */
  tracestate?: string;
}

export interface Subscription {
  /** Topics, prefixes followed by *, such as `room:*`, or `*` for all topics. */
  topics?: string[];
  /**
   * Further topics, which must have a history, with their cursors: the subscription begins after
   * this message, or now if the cursor is empty. After an interruption, it continues after the last
   * message that the loop has processed.
   */
  since?: Record<string, string>;
  /** Ends the subscription without an error. */
  signal?: AbortSignal;
  /** Called with the id of the router each time the subscription becomes active. All later messages are delivered. */
  onSubscribed?: (router: string) => void | Promise<void>;
  /**
   * Called when the subscription is interrupted, and when a further attempt fails. Messages until
   * the next `onSubscribed` may be lost, except those of topics in `since`. A planned stop of a
   * router is no interruption if another router takes over. Without this function, an interruption
   * that can cost messages ends the loop with the error `DATA_LOSS`, and other attempts that keep
   * failing print a warning.
   */
  onInterrupted?: (error: SkeinError) => void | Promise<void>;
  /**
   * Called when messages of a topic in `since` are lost, because its history does not have them any
   * more, or when messages of any topic were erased before they arrived.
   * All later messages are delivered, so reload the state of the topic in this function.
   * Without it, a gap in a topic of `since` ends the loop with the error `DATA_LOSS`.
   */
  onGap?: (topic: string) => void | Promise<void>;
}

export interface History {
  /** In their order. */
  messages: Message[];
  /**
   * False if messages after the cursor are lost. `messages` is then empty: reload the state of the
   * topic, and continue with `cursor`.
   */
  recovered: boolean;
  /** The position after which the next `history` or `subscribe` continues. */
  cursor: string;
  /** True if there are further messages after `cursor`. */
  more: boolean;
}

/** One channel of an online user. A user with two devices has two presences with the same key. */
export interface Presence {
  key: string;
  /** Unique in the fleet; changes with each update. */
  ref: string;
  /** The ref before the last update; empty if there was none. */
  refPrev: string;
  meta: Record<string, unknown>;
}

export interface PresenceChange {
  /** True if `joins` is the complete list, which replaces the earlier one. */
  state: boolean;
  joins: Presence[];
  leaves: Presence[];
}

/**
 * The service `skein.handler.v1.ChannelHandler`, for `addService` of a gRPC server. A call fails, and the package prints
 * the cause, unless its response is a plain object with only the fields of its message.
 */
export const handlerService: ServiceDefinition;

/** The response of the method `connect` of {@link handlerService}. */
export interface ConnectResponse {
  /** Rejects the socket. The default of `httpStatus` is 403. */
  rejection?: { reason?: string; httpStatus?: number };
  user?: string;
  /** A JSON object as text. Later calls receive it, and it grants no right. */
  assigns?: string;
  /** A JSON object as text, which the rules read like the payload of a token. At `exp`, the client connects again. */
  claims?: string;
}

/** Selects all clients of a user, or one client by the id that handlers receive. They receive the reason, which has at most 123 bytes. */
export type Target = ({ user: string } | { connectionId: string }) & { reason?: string };

/** Calls the routers of a fleet, and switches to the next router when one fails or shuts down. */
export class Client {
  /** The addresses are those of some routers, such as `["r1:5000", "r2:5000"]`. The client connects with the first call. */
  constructor(addresses: string[], options?: ClientOptions);

  /**
   * Returns a client for the fleet that the environment variables of the command line and Docker Compose describe:
   * `SKEIN_ROUTER`, `SKEIN_API_KEY` or `SKEIN_API_KEY_FILE`, `SKEIN_TLS_CA`, `SKEIN_TLS_SERVER_NAME`, `SKEIN_TLS_CERT`,
   * `SKEIN_TLS_KEY`, `SKEIN_INSECURE` and `SKEIN_FAILURE_TIMEOUT`. The options take precedence over them.
   */
  static fromEnv(options?: ClientOptions): Client;

  /** Sends a message to all subscribers of a topic. The promise resolves when the owner of the topic has accepted it. */
  publish(topic: string, event: string, payload?: Payload, options?: PublishOptions): Promise<Receipt>;

  /**
   * Sends several messages in as few calls as possible. Messages of the same topic keep their order.
   * If some are not accepted, the promise rejects, and `results` of the error has the result of each message.
   */
  publishBatch(messages: OutgoingMessage[]): Promise<Receipt[]>;

  /**
   * Returns the messages of topics until the loop ends, `signal` is aborted or the client is closed.
   * When a router fails or shuts down, the subscription continues with another router. It throws if it
   * is invalid or not allowed, or if messages may be lost and it has no `onInterrupted` or `onGap` for that.
   */
  subscribe(subscription: Subscription): AsyncGenerator<Message, void, void>;

  /** Returns the latest messages of a topic with a history, or those after the cursor `since`; at most `limit`, by default 100. */
  history(topic: string, options?: { since?: string; limit?: number }): Promise<History>;

  /** Returns all presences of a topic, sorted by key. */
  listPresences(topic: string): Promise<Presence[]>;

  /** Returns the number of presences, and of their different keys, for at most 1,000 topics. */
  countPresences(topics: string[]): Promise<{ topic: string; presences: number; keys: number }[]>;

  /** Returns those of at most 1,000 keys that are verified, and in the presence list of any topic. With events for backends, users with a socket count too. */
  online(keys: string[]): Promise<string[]>;

  /** Returns the presences of a topic, and then each change. After an interruption, it returns the complete list again. */
  watchPresences(topic: string, options?: Pick<Subscription, "signal" | "onInterrupted">): AsyncGenerator<PresenceChange, void, void>;

  /**
   * Erases all messages in the history of a topic, up to `cursor`. Clients that have missed one are told to refetch.
   * If `onlyThisSite` is true, the fleet has sites: repeat the call in each other site.
   */
  clearHistory(topic: string): Promise<{ cursor: string; onlyThisSite: boolean }>;

  /** Closes the sockets of a user, or one socket. Their clients reconnect, unless the next connection is rejected. */
  disconnect(target: Target): Promise<{ connections: number; edges: number }>;

  /** Closes channels of a topic, or of a prefix that ends with `*`. Their sockets stay open, and phoenix.js does not join the topic again. */
  closeChannels(topic: string, target: Target | { allUsers: true; reason?: string }): Promise<{ channels: number; edges: number }>;

  /** Ends all subscriptions, and closes the connections after the calls in flight. */
  close(): void;
}

/** The error of a call. */
export class SkeinError extends Error {
  /** The name of the gRPC status, such as `INVALID_ARGUMENT`. */
  code: string;
  /** True if a router may have executed the call although it failed. After all other errors, nothing was executed. */
  uncertain: boolean;
  /** The result of each message, if `publishBatch` failed. */
  results?: (Receipt | { error: SkeinError })[];
}
