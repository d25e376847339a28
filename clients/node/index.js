// Connects Node backends to Skein, through any of several routers.

import "./bundled.js"; // before gRPC
import { fromEnv } from "./environment.js";
import { SkeinError } from "./error.js";
import { checkOptions } from "./options.js";
import { extraPatience } from "./patience.js";
import { pause } from "./pause.js";
import { handlerService, Routers, statusError } from "./routers.js";
import { stream, subscribe } from "./subscribe.js";

export { handlerService, SkeinError };

const TIMEOUT = 10_000; // milliseconds
// A publish that can safely be sent again outlasts the time in which the client notices a silent router, and in
// which the other routers take over its topics.
const FAILOVER_TIMEOUT = 30_000;

const MAX_PAYLOAD = 8 * 2 ** 20; // bytes
// Limits of one call. More messages are sent in several calls.
const MAX_BATCH = 1000;
const MAX_BATCH_BYTES = 4 * 2 ** 20;

/** Client calls the routers of a fleet. */
export class Client {
  #routers;
  #timeout;
  #extra;
  #allowDuplicates;

  constructor(addresses, options = {}) {
    checkOptions("Client", options);
    const { tls, apiKey, insecure = false, timeout, failureTimeout, allowDuplicates = false } = options;
    this.#extra = extraPatience(failureTimeout);
    this.#routers = new Routers(addresses, { tls, apiKey, insecure, extra: this.#extra });
    this.#timeout = timeout;
    this.#allowDuplicates = allowDuplicates;
  }

  static fromEnv(options = {}) {
    return new this(...fromEnv(options));
  }

  close() {
    this.#routers.close();
  }

  async publish(topic, event, payload, options = {}) {
    checkOptions("publish", options);
    const message = encode({ ...options, topic, event, payload });
    const limits = { deadline: this.#deadline([message]), ...this.#retries([message]), waits: true };
    try {
      return receipt(await this.#routers.call("publish", message, limits));
    } catch (error) {
      throw error.during(publishing(message));
    }
  }

  async publishBatch(messages) {
    messages.forEach((message) => checkOptions("publishBatch", message));
    const encoded = messages.map(encode);
    const deadline = this.#deadline(encoded);
    const results = [];
    for (const batch of batches(encoded)) results.push(...(await this.#publishWithRetries(batch, deadline)));
    const errors = results.flatMap(({ error }) => error ?? []);
    if (errors.length === 0) return results;
    const first = errors.slice(0, 3).map(({ message }) => message).join("; ");
    throw new SkeinError(`${errors.length} of ${messages.length} messages were not published: ${first}`, {
      code: errors[0].code,
      uncertain: errors.some(({ uncertain }) => uncertain),
      results,
    });
  }

  /** #deadline returns when a call that publishes these messages ends. */
  #deadline(messages) {
    const usual = messages.some((message) => this.#repeatable(message)) ? FAILOVER_TIMEOUT : TIMEOUT;
    return Date.now() + (this.#timeout ?? usual + this.#extra);
  }

  /** #publishWithRetries does the same as #publishAll, and then retries the messages that #unfinished selects. */
  async #publishWithRetries(messages, deadline) {
    const results = await this.#publishAll(messages, deadline);
    for (let tries = 1; ; tries++) {
      const indexes = this.#unfinished(messages, results);
      if (indexes.length === 0 || !(await pause(tries, deadline))) return results;
      const later = await this.#publishAll(indexes.map((index) => messages[index]), deadline);
      indexes.forEach((index, i) => {
        if (later[i].error) later[i].error.uncertain ||= results[index].error.uncertain;
        results[index] = later[i];
      });
    }
  }

  /**
   * #unfinished returns the indexes of the messages that have met a failed router, and whose retry causes
   * neither a duplicate nor another order within a topic.
   */
  #unfinished(messages, results) {
    const indexes = [];
    const overtaken = new Set(); // topics in which a later message may have been published
    for (let i = messages.length - 1; i >= 0; i--) {
      const { error } = results[i];
      const { topic } = messages[i];
      if (error?.code === "UNAVAILABLE" && this.#repeatable(messages[i]) && !overtaken.has(topic)) indexes.push(i);
      else if (!error || error.uncertain) overtaken.add(topic);
    }
    return indexes.reverse();
  }

  /** #publishAll sends all messages in one call. It repeats the call if no message can arrive twice. */
  async #publishAll(messages, deadline) {
    const limits = { deadline, ...this.#retries(messages) };
    try {
      const { results } = await this.#routers.call("publishBatch", { messages }, limits);
      return results.map((result, i) => (result.error ? { error: statusError(result.error).during(publishing(messages[i])) } : receipt(result)));
    } catch (error) {
      return messages.map((message) => ({ error: error.during(publishing(message)) }));
    }
  }

  /** #retries returns when to send messages again. Without keys, a call that is only slow would publish each copy. */
  #retries(messages) {
    return {
      repeat: messages.every((message) => this.#repeatable(message)),
      hedge: messages.every(({ idempotencyKey }) => idempotencyKey),
    };
  }

  /** #repeatable reports whether a message that may have been published can be sent again. */
  #repeatable({ idempotencyKey }) {
    return this.#allowDuplicates || Boolean(idempotencyKey);
  }

  async *subscribe(options) {
    checkOptions("subscribe", options);
    for await (const message of subscribe(this.#routers, options, this.#extra)) yield decode(message);
  }

  async listPresences(topic) {
    const all = [];
    let pageToken = "";
    do {
      const page = await this.#call(`list the presences of "${topic}"`, "list", { topic, pageToken });
      all.push(...page.presences.map(presence));
      pageToken = page.nextPageToken;
    } while (pageToken);
    return all;
  }

  async countPresences(topics) {
    return (await this.#call("count presences", "count", { topics: texts("topics", topics) })).counts;
  }

  async online(keys) {
    return (await this.#call("find online users", "isOnline", { keys: texts("keys", keys) })).online;
  }

  async *watchPresences(topic, options = {}) {
    checkOptions("watchPresences", options);
    const pending = []; // a long state arrives in parts
    const request = () => {
      pending.length = 0;
      return { topic };
    };
    const { signal, onInterrupted } = options;
    const changes = stream(this.#routers, "watch", request, { signal, onInterrupted, warns: !onInterrupted });
    for await (const { state, more, joins, leaves } of changes) {
      pending.push(joins);
      if (!more) yield { state, joins: pending.splice(0).flat().map(presence), leaves: leaves.map(presence) };
    }
  }

  async history(topic, options = {}) {
    checkOptions("history", options);
    const { since = "", limit = 0 } = options;
    if (!Number.isInteger(limit) || limit < 0) throw new TypeError(`history of "${topic}": the limit must be a positive integer, got ${limit}`);
    const { messages, recovered, cursor, more } = await this.#call(`history of "${topic}"`, "history", { topic, since, pageSize: limit });
    return { messages: messages.map(decode), recovered, cursor, more };
  }

  /**
   * @param {string} topic
   * @returns {Promise<{ cursor: string, onlyThisSite: boolean }>}
   */
  async clearHistory(topic) {
    if (typeof topic !== "string") throw invalid(`clear history: the topic must be a string, such as "room:1"`);
    const { cursor, onlyThisSite } = await this.#call(`clear history of "${topic}"`, "clearHistory", { topic });
    return { cursor, onlyThisSite };
  }

  async disconnect(target) {
    checkOptions("disconnect", target);
    return this.#call("disconnect", "disconnect", only(target, ["user", "connectionId"]));
  }

  async closeChannels(topic, target) {
    checkOptions("closeChannels", target);
    const request = { topic, ...only(target, ["user", "connectionId", "allUsers"]) };
    const { channels, edges } = await this.#call(`close channels of "${topic}"`, "closeChannels", request);
    return { channels, edges };
  }

  /** #call makes a call that can be repeated. */
  async #call(operation, method, request) {
    try {
      const deadline = Date.now() + (this.#timeout ?? TIMEOUT + this.#extra);
      return await this.#routers.call(method, request, { deadline, repeat: true, hedge: true });
    } catch (error) {
      throw error.during(operation);
    }
  }
}

const publishing = ({ topic, event }) => `publish "${event}" on "${topic}"`;
const receipt = ({ owner, cursor, warning }) => ({ owner, cursor, ...(warning && { warning }) });
const presence = ({ key, ref, refPrev, meta }) => ({ key, ref, refPrev, meta: JSON.parse(meta || "{}") });

/** texts checks that an argument is a list of strings. */
function texts(name, list) {
  if (!Array.isArray(list) || list.some((item) => typeof item !== "string")) throw new TypeError(`${name} must be a list of strings, such as ["42"]`);
  return list;
}

/** only returns the target if exactly one of the fields is set. */
function only(target, fields) {
  const set = fields.filter((field) => target?.[field]);
  if (set.length !== 1) throw new TypeError(`the target needs exactly one of ${fields.join(", ")}`);
  return { [set[0]]: target[set[0]], reason: target.reason ?? "" };
}

/** encode converts a message for the API of the routers. */
function encode({ topic, event, payload, idempotencyKey, excludeConnectionId, excludeUser, skipHistory, latestKey, traceparent, tracestate }) {
  const message = { topic, event, idempotencyKey, excludeConnectionId, excludeUser, skipHistory, latestKey, traceparent, tracestate };
  if (ArrayBuffer.isView(payload)) message.payload = { binary: Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength) };
  else if (payload instanceof ArrayBuffer) message.payload = { binary: Buffer.from(payload) };
  else if (typeof payload === "object" && payload !== null) message.payload = { json: JSON.stringify(payload) };
  else if (payload !== undefined) throw invalid(`${publishing(message)}: the payload must be an object or bytes, got ${payload}`);
  if (size(message) > MAX_PAYLOAD) throw invalid(`${publishing(message)}: the payload has ${size(message)} bytes; the maximum is ${MAX_PAYLOAD}`);
  return message;
}

/** invalid returns the error for a message that the client rejects, with the code that a router would return. */
const invalid = (text) => Object.assign(new TypeError(text), { code: "INVALID_ARGUMENT", uncertain: false });

const size = ({ payload }) => (payload ? Buffer.byteLength(payload.binary ?? payload.json) : 0);

/** batches splits messages into lists that fit in one call. */
function* batches(messages) {
  let batch = [];
  let bytes = 0;
  for (const message of messages) {
    if (batch.length === MAX_BATCH || (batch.length > 0 && bytes + size(message) > MAX_BATCH_BYTES)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(message);
    bytes += size(message);
  }
  if (batch.length > 0) yield batch;
}

/** decode converts a message from the API of the routers. */
function decode({ topic, event, payload, cursor, published, traceparent, tracestate }) {
  return {
    topic,
    event,
    payload: payload?.binary ?? JSON.parse(payload?.json ?? "{}"),
    cursor,
    published: published && new Date(published.seconds * 1000 + published.nanos / 1e6),
    ...(traceparent && { traceparent }),
    ...(tracestate && { tracestate }),
  };
}
