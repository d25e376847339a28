// Shows one answer without React and without useChat.

import type { Chunk } from "../types";
import { followAnswer } from "./follow";

const id = new URLSearchParams(location.search).get("answer") ?? "";
const text = document.querySelector(".text")!;
const status = document.querySelector("footer b")!;

function write(chunk: Chunk) {
  if (chunk.type === "text-delta") text.append(chunk.delta);
  if (chunk.type === "start" || chunk.type === "finish") status.textContent = chunk.messageMetadata?.status ?? "";
}

const chunks = followAnswer(id, { endsAtWait: false });
chunks.pipeTo(new WritableStream({ write })).catch((error) => (status.textContent = error.message));
