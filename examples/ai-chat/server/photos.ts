// Stores photos outside their questions, because pages load the whole chat again after each change.

import { createHash } from "node:crypto";
import type { FileUIPart } from "ai";
import { HTTPException } from "hono/http-exception";
import { maxPhotoBytes, type Message, photoRule, photoTypes, routePrefix } from "../types";
import { type Database, pool } from "./database";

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
    const photo = (await readPhoto(db, owner, file.url)) ?? decode(file.url);
    const id = createHash("sha256").update(photo.bytes).digest("hex");

    const values = [owner, id, photo.type, photo.bytes];
    await db.query("INSERT INTO photos VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING", values);
    return { ...file, mediaType: photo.type, url: `${routePrefix}/photos/${id}` };
  });
}

/** inlinePhotos puts the stored photos back into a message, for the model. */
export function inlinePhotos(owner: string, message: Message): Promise<Message> {
  return mapFiles(message, async (file) => {
    const photo = await readPhoto(pool, owner, file.url);
    return photo ? { ...file, url: `data:${photo.type};base64,${photo.bytes.toString("base64")}` } : file;
  });
}

function decode(url: string) {
  const type = photoTypes.find((each) => url.startsWith(`data:${each};base64,`));
  const bytes = Buffer.from(url.slice(url.indexOf(",") + 1), "base64");
  if (!type || bytes.length === 0) throw new HTTPException(400, { message: photoRule });
  if (bytes.length > maxPhotoBytes) throw new HTTPException(413, { message: photoRule });
  return { type, bytes };
}

async function mapFiles(message: Message, change: (file: FileUIPart) => Promise<FileUIPart>): Promise<Message> {
  const parts = [];
  for (const part of message.parts) parts.push(part.type === "file" ? await change(part) : part);
  return { ...message, parts };
}
