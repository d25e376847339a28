// Interrupts an answer of examples/ai-chat after each of its chunks. It needs the npm packages of that example.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import path from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { counted, example } from "./ai-chat-app.mjs";

const outfile = path.join(example, "dist/under-test.js");
const modules = ["./server/chunks", "./server/model", "./server/scripted-model", "ai"];
await createRequire(path.join(example, "package.json"))("esbuild").build({
  stdin: { contents: modules.map((name) => `export * from "${name}";`).join(""), resolveDir: example },
  bundle: true,
  packages: "external",
  format: "esm",
  outfile,
});
const bundle = await import(pathToFileURL(outfile));
const { addChunk, finish, generate, readUIMessageStream, resume, scriptedModel, statusOf, toMessage } = bundle;

const question = { id: "q", role: "user", parts: [{ type: "text", text: "Count to 5 at 1000" }] };

/** complete returns the earlier chunks, and those of a further attempt. */
async function complete(earlier, keyOf = async (id) => id) {
  const chunks = [...earlier];
  const begun = await toMessage("a", earlier);
  const caller = { user: "ada", keyOf };
  for await (const chunk of generate([question], begun, caller, new AbortController().signal)) chunks.push(chunk);
  return chunks.slice(0, -1); // the writer makes its own last chunk
}

const whole = await complete([]);

test("merged tokens make the same message", async () => {
  const merged = [];
  for (const chunk of structuredClone(whole)) addChunk(merged, chunk);

  assert.equal(merged.filter(({ type }) => type.endsWith("-delta")).length, 3);
  let expected = { id: "a", role: "assistant", parts: [], metadata: { status: "running" } };
  const stream = ReadableStream.from(structuredClone(whole));
  for await (const message of readUIMessageStream({ message: expected, stream })) expected = message;
  assert.deepEqual(await toMessage("a", merged), expected);
});

test("an answer that is interrupted anywhere has no open part, and can be continued", async (t) => {
  const errors = t.mock.method(console, "error");
  const calls = t.mock.method(scriptedModel, "doStream");
  t.mock.method(console, "log", () => {});

  await Promise.all(whole.map(async (_, length) => {
    const written = whole.slice(0, length);
    const stopped = await toMessage("a", [...written, ...(await finish(written, "stopped"))]);
    const continued = await toMessage("a", await complete([...written, ...(await resume(written))]));

    for (const { type, state } of [...stopped.parts, ...continued.parts]) {
      if (type === "step-start") continue;
      assert.match(state, /^(done|output-available|output-error|output-denied)$/, `after ${length} chunks`);
    }
    const texts = continued.parts.filter(({ type }) => type === "text").map(({ text }) => text);
    assert.equal(texts.join(""), counted(5), `after ${length} chunks`);
  }));
  assert.deepEqual(errors.mock.calls.map((call) => call.arguments), []);

  // Providers reject a message that is empty, or has only reasoning.
  for (const { content } of calls.mock.calls.flatMap((call) => call.arguments[0].prompt)) {
    assert.ok(content.some(({ type }) => type !== "reasoning"), JSON.stringify(content));
  }
});

test("the next attempt runs a stored call itself, also after an interim result", async (t) => {
  t.mock.method(console, "log", () => {});
  const end = whole.findIndex(({ type }) => type === "tool-output-available");
  const { toolCallId } = whole[end];

  for (const interim of [[], [{ ...whole[end], output: "soon", preliminary: true }]]) {
    const written = [...whole.slice(0, end), ...interim];
    const { parts } = await toMessage("a", await complete([...written, ...(await resume(written))]));
    const calls = parts.filter(({ type }) => type === "tool-weather");
    assert.deepEqual(calls.map((call) => [call.toolCallId, call.output]), [[toolCallId, whole[end].output]]);
  }
});

test("an answer is done only if the provider has said that it ends, and no call is left", async (t) => {
  const text = [{ type: "text-start", id: "0" }, { type: "text-delta", id: "0", delta: "Half a" }];
  const call = (toolName) => ({ type: "tool-call", toolCallId: "c", toolName, input: '{"city":"Oslo"}' });
  const usage = { inputTokens: {}, outputTokens: {} };
  const end = (unified, raw) => ({ type: "finish", finishReason: { unified, raw }, usage });
  const doStream = t.mock.method(scriptedModel, "doStream");

  for (const [parts, expected] of [
    [text, "truncated"],
    [[...text, end("other")], "truncated"],
    [[...text, end("other", "eos")], "done"],
    [[...text, end("stop")], "done"],
    [[call("weather"), end("other", "eos")], "truncated"],
    [[call("timeZone"), end("other", "eos")], "truncated"],
    [[call("timeZone"), end("stop")], "waiting"],
  ]) {
    doStream.mock.mockImplementation(async () => ({ stream: ReadableStream.from(parts) }));
    const begun = await toMessage("a", []);
    const chunks = await Array.fromAsync(generate([question], begun, {}, new AbortController().signal));
    assert.equal(statusOf(await toMessage("a", chunks), chunks.at(-1).finishReason), expected, JSON.stringify(parts));
  }
});

test("the error of a tool is logged, not shown, also if an earlier attempt has stored its call", async (t) => {
  t.mock.method(console, "log", () => {});
  const errors = t.mock.method(console, "error", () => {});
  const error = new Error("the service is down");
  const stored = whole.slice(0, whole.findIndex(({ type }) => type === "tool-output-available"));

  for (const earlier of [[], stored]) {
    const chunks = await complete(earlier, () => Promise.reject(error));
    assert.deepEqual(chunks.flatMap(({ errorText }) => errorText ?? []), ["The tool has failed."]);
  }
  const line = ["tool weather has failed in answer a:", error];
  assert.deepEqual(errors.mock.calls.map((call) => call.arguments), [line, line]);
});
