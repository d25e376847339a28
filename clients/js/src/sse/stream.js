// One request for server-sent events. It uses fetch, because EventSource hides the status, the
// reason of a rejection and the heartbeats.

import { withoutSecrets } from "../base/secrets.js";
import { moveEvent } from "../connection/connection.js";

/** @import { FollowOptions, StreamEvent } from "../../index.js" */

/**
 * Ending says why a request has ended.
 * @typedef {object} Ending
 * @property {"rejected" | "dismissed" | "interrupted"} kind the last two are temporary, but a client that was dismissed
 *   may have other rights now
 * @property {string | null} topic
 * @property {boolean} [isMoveAnnounced] the edge has paced the move, so the client needs no pause
 * @property {{ reason: string, status?: number, retry_after_ms?: number, error?: unknown }} payload
 */

/**
 * A Receiver gets null for an id without an event.
 * @typedef {(event: StreamEvent | null, fields: Record<string, string>) => void} Receiver
 */

const streamType = "text/event-stream";
export const streamHeartbeat = 15_000; // the interval of the edge
const silenceLimit = 3 * streamHeartbeat;

/**
 * readStream passes on the events of one response. After the signal, it passes on nothing more.
 * @type {(url: string, options: FollowOptions, signal: AbortSignal, receive: Receiver, onData?: () => void)
 *   => Promise<Ending>}
 */
export async function readStream(url, options, signal, receive, onData) {
  const request = new AbortController();
  const abort = () => request.abort();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const watch = () => {
    onData?.();
    clearTimeout(timer);
    const text = `follow: the edge was silent for ${silenceLimit} ms`;
    timer = setTimeout(() => request.abort(new Error(text)), silenceLimit);
  };
  signal.addEventListener("abort", abort);
  try {
    if (signal.aborted) return lostConnection();
    watch();
    const cache = /** @type {const} */ ("no-store");
    const init = { headers: { accept: streamType }, cache, credentials: options.credentials, signal: request.signal };
    const response = await (options.fetch ?? fetch)(url, init);
    if (response.status !== 200 || !response.headers.get("content-type")?.startsWith(streamType)) {
      return await refusalIn(response);
    }
    for await (const fields of blocksOf(response.body, watch)) {
      if (signal.aborted) break;
      const event = fields.data ? JSON.parse(fields.data) : null;
      // A backend can publish this name too. A stored message would end each stream that replays it.
      const stored = "id" in fields && !("retry" in fields);
      if (event?.event === "skein:disconnected" && !stored) return disconnection(event, fields);
      receive(event, fields);
    }
    return lostConnection();
  } catch (error) {
    return lostConnection(withoutSecrets(error));
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", abort);
    abort();
  }
}

/** @type {(error?: unknown) => Ending} */
const lostConnection = (error) => ({ kind: "interrupted", topic: null, payload: { reason: "connection lost", error } });

/** @type {(event: StreamEvent, fields: Record<string, string>) => Ending} */
function disconnection({ topic, payload }, fields) {
  // Planned moves and temporary refusals have the field retry.
  const temporary = "retry" in fields || payload.reason === "unavailable";
  return { kind: temporary ? "interrupted" : "dismissed", topic, payload, isMoveAnnounced: moveEvent in fields };
}

/** @type {(response: Response) => Promise<Ending>} */
async function refusalIn(response) {
  const { status, headers } = response;
  const body = Object(await response.json().catch(() => null)); // a proxy has its own error page
  const temporary = status >= 500 || status === 429 || status === 408;
  const reason = String(body.reason ?? (status === 200 ? "the response is no stream" : `status ${status}`));
  const wait = body.retry_after_ms ?? 1000 * Number(headers.get("retry-after"));
  const topic = status === 400 ? null : body.topic ?? null; // with too many topics, the named one is not at fault
  const payload = { reason, status, ...(wait > 0 && { retry_after_ms: wait }) };
  return { kind: temporary ? "interrupted" : "rejected", topic, payload };
}

/**
 * blocksOf yields the fields of each complete event. An edge sends each field once.
 * @param {ReadableStream<Uint8Array>} body
 * @param {() => void} onData
 * @returns {AsyncGenerator<Record<string, string>>}
 */
async function* blocksOf(body, onData) {
  const [reader, decoder] = [body.getReader(), new TextDecoder()];
  /** @type {Record<string, string>} */
  let fields = {};
  let unfinished = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    onData();
    const lines = decoder.decode(part.value, { stream: true }).split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop() ?? "";
    for (const line of lines) {
      const [start, name] = line.match(/^(event|data|id|retry): ?/) ?? [];
      if (start) fields[name] = line.slice(start.length);
      if (line === `: ${moveEvent}`) fields[moveEvent] = "";
      if (line !== "") continue;
      yield fields;
      fields = {};
    }
  }
}
