// Stores photos outside their questions, because pages load the whole chat again after each change.

import { createHash } from "node:crypto";
import type { FileUIPart } from "ai";
import { HTTPException } from "hono/http-exception";
import { maxPhotoBytes, type Message, photoRule, routePrefix } from "../types";
import { type Database, pool } from "./database";

type Part = Message["parts"][number];

/** The first bytes of each type, in hex. A browser takes the type from the file's name, but a model checks it. */
const signatures = {
  "image/jpeg": /^ffd8ff/,
  "image/png": /^89504e470d0a1a0a/,
  "image/gif": /^474946383[79]61/,
  "image/webp": /^52494646.{8}57454250/,
};

/** readPhoto returns the user's photo at a URL of this server, if there is one. */
export async function readPhoto(db: Database, owner: string, url: string) {
  const id = url.match(/^[\w/-]*\/photos\/(\w{64})$/)?.[1];
  if (!id) return undefined;

  type Photo = { type: string; bytes: Buffer<ArrayBuffer> };
  return (await db.query<Photo>("SELECT type, bytes FROM photos WHERE owner = $1 AND id = $2", [owner, id])).rows[0];
}

/** storePhotos accepts only data URLs and the user's stored photos. The SDK would download any other URL. */
export function storePhotos(db: Database, owner: string, question: Message): Promise<Message> {
  return mapFiles(question, async (file) => {
    const data = file.url.match(/^data:image\/\w+;base64,([^]*)/)?.[1] ?? "";
    const bytes = (await readPhoto(db, owner, file.url))?.bytes ?? Buffer.from(data, "base64");
    const type = typeOf(bytes);
    if (bytes.length > maxPhotoBytes) throw new HTTPException(413, { message: photoRule });
    if (!type) throw new HTTPException(400, { message: photoRule });

    const id = createHash("sha256").update(bytes).digest("hex");
    await db.query("INSERT INTO photos VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING", [owner, id, type, bytes]);
    return { ...file, mediaType: type, url: `${routePrefix}/photos/${id}` };
  });
}

/** inlinePhotos puts the stored photos back into a message, for the model. */
export function inlinePhotos(owner: string, message: Message): Promise<Message> {
  return mapFiles(message, async (file) => {
    const photo = await readPhoto(pool, owner, file.url);
    if (!photo) return file;

    const mediaType = typeOf(photo.bytes);
    if (!mediaType) return { type: "text", text: "(An attached file was no photo.)" }; // it would fail each prompt
    return { ...file, mediaType, url: `data:${mediaType};base64,${photo.bytes.toString("base64")}` };
  });
}

function typeOf(bytes: Buffer): string | undefined {
  const start = bytes.toString("hex", 0, 12);
  return Object.entries(signatures).find(([, signature]) => signature.test(start))?.[0];
}

async function mapFiles(message: Message, change: (file: FileUIPart) => Promise<Part>): Promise<Message> {
  const parts = [];
  for (const part of message.parts) parts.push(part.type === "file" ? await change(part) : part);
  return { ...message, parts };
}
