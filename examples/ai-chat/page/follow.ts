// Turns an answer into a stream. It needs neither React nor the AI SDK.

import type { SkeinChannel } from "@skein-mesh/client";
import { type Batch, type Chunk, failureOf } from "../types";
import { request } from "./request";
import { client, user } from "./session";

/** followAnswer returns each chunk of an answer once, from its beginning until it ends or, by default, waits. */
export function followAnswer(id: string, { endsAtWait = true } = {}): ReadableStream<Chunk> {
  let channel: SkeinChannel;
  let length = 0;

  return new ReadableStream({
    start(stream) {
      function receive({ start, chunks }: Batch) {
        if (start > length) return channel.loaded && channel.reload(); // a batch is missing

        const fresh = chunks.slice(length - start);
        length += fresh.length;
        for (const chunk of fresh) stream.enqueue(chunk);
        stream.enqueue({ type: "message-metadata", messageMetadata: { length } });

        const last = fresh.at(-1);
        if (last?.type !== "finish") return;
        const status = last.messageMetadata?.status;
        if (status === "waiting" && !endsAtWait) return;

        const errorText = failureOf(status);
        if (errorText) stream.enqueue({ type: "error", errorText });
        channel.leave();
        stream.close();
      }

      function fail(error: Error & { status?: number }) {
        if (error.status !== 404) throw error; // the client loads again
        channel.leave();
        stream.error(error);
      }

      const onLoad = (signal: AbortSignal) => request<Batch>(`/answers/${id}`, undefined, signal).then(receive, fail);
      channel = client.join(`answer:${user}:${id}`, { onLoad });
      channel.on("batch", receive);
      stream.enqueue({ type: "start", messageId: id, messageMetadata: { status: "running", length } });
    },
    cancel: () => channel.leave(),
  });
}
