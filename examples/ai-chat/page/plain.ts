// Shows one answer without React and without useChat.

import type { Chunk } from "../types";
import { followAnswer } from "./follow";
import { client } from "./session";

const id = new URLSearchParams(location.search).get("answer") ?? "";
const text = document.querySelector(".text")!;
const status = document.querySelector("footer b")!;

function write(chunk: Chunk) {
  if (chunk.type === "text-delta") text.append(chunk.delta);
  if (chunk.type === "start" || chunk.type === "finish") status.textContent = chunk.messageMetadata?.status ?? "";
}

client.onState(() => (document.querySelector("small")!.textContent = client.refusal));
const chunks = followAnswer(id, { endsAtWait: false });
chunks.pipeTo(new WritableStream({ write })).catch((error) => (status.textContent = error.message));
