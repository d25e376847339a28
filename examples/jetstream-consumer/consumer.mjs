// Publishes the messages of a JetStream stream through Skein, once and in order. It exits instead of skipping one.

import { setTimeout as sleep } from "node:timers/promises";
import { jetstream } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";

/** @import { JsMsg, StreamConfig } from "@nats-io/jetstream" */

/**
 * The last message that needs no publish any more. Its time, in milliseconds, tells it from a message with the same
 * number in a recreated stream.
 * @typedef {{ seq: number, time?: number }} Offset
 */

const streamName = process.env.STREAM || "events";
const name = process.env.CONSUMER_NAME || streamName;
const acceptedGap = Number(process.env.SKIP_GAP_AT);
const routers = (process.env.ROUTER_URLS || "http://127.0.0.1:5002").split(",").map((url) => new URL(url).origin);
const headers = { Authorization: `Bearer ${process.env.SKEIN_API_KEY}`, "Content-Type": "application/x-ndjson" };

// A request has at most 8 MiB, and the last message of a batch can exceed the size of the batch.
const maxBatchMessages = 1000;
const maxBatchBytes = 1_000_000;
const maxMessageBytes = 5_000_000;
const maxPause = 5000;

/**
 * The consumer must be able to read a message again after a crash, however briefly it was away.
 * @param {StreamConfig} config
 */
function checkRetention(config) {
  const replacesMessages = config.max_msgs_per_subject > 0 && !config.discard_new_per_subject;
  const mirrorsAPart = Boolean(config.mirror?.filter_subject || config.mirror?.subject_transforms?.length);
  const faults = [
    config.retention !== "limits" && `the retention ${config.retention} deletes a message once it is consumed`,
    replacesMessages && "max_msgs_per_subject lets a message delete an earlier one",
    config.allow_rollup_hdrs && "allow_rollup_hdrs lets a message delete earlier ones",
    config.allow_msg_ttl && "allow_msg_ttl lets a message expire before earlier ones",
    mirrorsAPart && "a filtered mirror has gaps that look like deleted messages",
  ].filter(Boolean);
  if (faults.length === 0) return;

  throw new Error(
    `the stream ${streamName} could lose messages before Skein has them: ${faults.join(", and ")}. ` +
      "Read from a stream with the retention limits and without these settings",
  );
}

/**
 * toLine inserts the idempotency key into the text, because JSON.stringify would round large numbers.
 * @param {JsMsg} message
 */
function toLine(message) {
  const key = `"idempotency_key": ${JSON.stringify(`${name}:${message.seq}`)}`;
  const text = message.string().replace(/[\r\n]/g, " ").trim();
  try {
    const { topic, idempotency_key } = message.json();
    const fits = Buffer.byteLength(text) < maxMessageBytes;
    if (topic && fits && idempotency_key) return text;
    if (topic && fits && idempotency_key === undefined) return `{${key}, ${text.slice(1)}`;
    if (topic && fits) return `{${key}, ${withoutEmptyKey(text).slice(1)}`;
  } catch {
    // It is not a JSON object.
  }
  return `{${key}}`; // Skein refuses this line, so that both logs name the message.
}

/**
 * withoutEmptyKey removes the key "" or null, as a producer writes it for an unset field. Numbers keep their digits.
 * @param {string} text
 */
function withoutEmptyKey(text) {
  // @ts-expect-error -- The types of ES2023 lack the source text of JSON.
  const fields = JSON.parse(text, (_, value, { source }) => (typeof value === "number" ? JSON.rawJSON(source) : value));
  return JSON.stringify({ ...fields, idempotency_key: undefined });
}

/**
 * batches divides messages into requests. None has a gap, so that everything before a gap is published.
 * @param {JsMsg[]} messages
 * @returns {Generator<{ first: JsMsg, last: JsMsg, lines: string[] }>}
 */
function* batches(messages) {
  let lines = [];
  let bytes = 0;
  for (const [index, message] of messages.entries()) {
    const line = toLine(message);
    lines.push(line);
    bytes += Buffer.byteLength(line);

    const continues = messages[index + 1]?.seq === message.seq + 1;
    if (continues && bytes < maxBatchBytes) continue;
    yield { first: messages[index + 1 - lines.length], last: message, lines };
    lines = [];
    bytes = 0;
  }
}

/**
 * post throws unless each message is either published or refused.
 * @param {string[]} lines
 */
async function post(lines) {
  const request = { method: "POST", headers, body: lines.join("\n"), signal: AbortSignal.timeout(10_000) };
  const response = await fetch(`${routers[0]}/v1/publish/ordered`, request);
  const text = await response.text();

  // A proxy can respond with these statuses too, but only Skein sends the list.
  const { refused, warning } = [200, 403, 422].includes(response.status) ? JSON.parse(text) : {};
  if (!refused) throw new Error(`status ${response.status}: ${text.slice(0, 1000)}`);

  if (warning) console.error("warning:", warning);
  for (const { index, error } of refused) console.error("refused:", error.message, lines[index]);
}

/**
 * publish repeats a request until it succeeds, with one router after the other.
 * @param {string[]} lines
 */
async function publish(lines) {
  for (let pause = 100; ; pause = Math.min(2 * pause, maxPause)) {
    try {
      return await post(lines);
    } catch (error) {
      const { message, cause } = /** @type {Error} */ (error);
      console.error("retrying:", routers[0], message, cause instanceof Error ? cause.message : "");
    }

    routers.push(...routers.splice(0, 1));
    await sleep(pause);
  }
}

const nats = await connect({ servers: process.env.NATS_URL });
// @ts-expect-error The package kv has its own, older copy of the types of a connection.
const offsets = await new Kvm(nats).create("skein");
const stream = await jetstream(nats).streams.get(streamName);

/** @returns {Promise<Offset | undefined>} */
async function readOffset() {
  const entry = await offsets.get(name);
  if (entry?.operation !== "PUT") return undefined;

  const stored = entry.json();
  return typeof stored === "number" ? { seq: stored } : /** @type {Offset} */ (stored);
}

let offset = await readOffset();

/** @param {Offset} next */
async function saveOffset(next) {
  await offsets.put(name, JSON.stringify(next));
  offset = next;
}

/**
 * checkOffset throws if the offset belongs to an earlier stream, whose numbers the current one uses again.
 * @param {Offset} stored
 * @param {number} lastSeq
 */
async function checkOffset({ seq, time }, lastSeq) {
  const message = time === undefined ? null : await stream.getMessage({ seq });
  const isReplaced = message !== null && message.time.getTime() !== time;
  if (seq > lastSeq || isReplaced) {
    throw new Error(`the stream ${streamName} was recreated; choose a new CONSUMER_NAME to read it from its start`);
  }
}

/**
 * continueAt throws if the stream has deleted messages between the offset and seq. It numbers them without gaps.
 * @param {number} seq
 */
async function continueAt(seq) {
  if (offset) {
    const expected = offset.seq + 1;
    if (seq <= expected) return;

    const loss = `the stream ${streamName} has deleted the messages ${expected} to ${seq - 1}, which Skein may lack`;
    if (expected !== acceptedGap) throw new Error(`${loss}; set SKIP_GAP_AT=${expected} to continue without them`);
    console.error("skipping:", loss);
  }
  await saveOffset({ seq: Math.max(seq - 1, 0) });
}

const initial = await stream.info();
checkRetention(initial.config);
if (offset) await checkOffset(offset, initial.state.last_seq);
const consumer = await jetstream(nats).consumers.get(streamName, { opt_start_seq: (offset?.seq ?? 0) + 1 });

for (let waiting = 0; ; ) {
  // Asking only for the waiting messages, or for the next one, keeps a quiet stream fast.
  const messages = [];
  const limit = Math.min(waiting, maxBatchMessages) || 1;
  for await (const message of await consumer.fetch({ max_messages: limit, expires: 1000 })) messages.push(message);
  waiting = messages.at(-1)?.info.pending ?? 0;

  // The library would continue in a recreated stream, at the number that it has reached in the old one.
  const { config, created, state } = await stream.info();
  if (created !== initial.created) throw new Error(`the stream ${streamName} was recreated`);
  if (messages.length === 0) await continueAt(state.first_seq);

  for (const { first, last, lines } of batches(messages)) {
    await continueAt(first.seq);
    await publish(lines);
    await saveOffset({ seq: last.seq, time: Number(last.timestampNanos / 1_000_000n) });
  }

  // This comes last, because the stream may no longer have the messages that were fetched.
  checkRetention(config);
}
