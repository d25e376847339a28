// The routes of the chat. They take a standard Request, so that Next.js and other frameworks can serve them too.

import { type Context, Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { HTTPException } from "hono/http-exception";
import { z } from "zod";
import { type Batch, type Chat, photoRule, routePrefix } from "../types";
import { readChunks } from "./answers";
import { ask, decide, readChat, stop } from "./chats";
import { pool } from "./database";
import { type Login, login } from "./login";
import { readPhoto } from "./photos";

// These schemas drop all other fields, such as the name and the input of a call, or options for the provider.
const idSchema = z.string().regex(/^[\w-]{1,64}$/, "an id must have 1 to 64 letters, digits or dashes");
const partSchema = z.discriminatedUnion("type", [
  z.object({ type: z.literal("text"), text: z.string() }),
  z.object({ type: z.literal("file"), mediaType: z.string(), url: z.string(), filename: z.string().optional() }),
]);
const questionSchema = z.object({ id: idSchema, role: z.literal("user"), parts: z.array(partSchema).max(20) })
  .refine(({ parts }) => parts.some((part) => part.type === "file" || part.text.trim()), "the question is empty");
const decisionSchema = z.discriminatedUnion("type", [
  z.object({
    type: z.literal("tool-approval-response"),
    approvalId: z.string(),
    approved: z.boolean(),
    reason: z.string().optional(),
  }),
  z.object({ type: z.literal("tool-output-available"), toolCallId: z.string(), output: z.json() }),
  z.object({ type: z.literal("tool-output-error"), toolCallId: z.string(), errorText: z.string() }),
]);

export const routes = new Hono<Login>().basePath(routePrefix);

routes.route("/", login);
routes.use(bodyLimit({
  maxSize: 8_000_000, // base64 makes a photo larger by a third
  onError: (context) => context.text(`The request is larger than 8 MB. ${photoRule}`, 413),
}));

routes.get("/chats/:id", async (context) => {
  const id = idOf(context);
  return context.json({ id, messages: await readChat(pool, context.var.user, id) } satisfies Chat);
});

routes.post("/chats/:id", async (context) => {
  const fields = z.object({ question: questionSchema, retry: idSchema, removes: z.array(z.string()) }).partial();
  const { seen, question, retry, removes } = await bodyOf(context, fields.shape);
  const asked = question ?? retry;
  if (!asked) return context.text("The body must have a question, or the id of one in retry.", 400);
  return context.json({ id: await ask(context.var.user, idOf(context), seen, asked, removes) });
});

routes.get("/answers/:id", async (context) => {
  const chunks = await readChunks(pool, context.var.user, idOf(context));
  return chunks ? context.json({ start: 0, chunks } satisfies Batch) : context.text("You have no such answer.", 404);
});

routes.post("/answers/:id/stop", async (context) => {
  const { seen } = await bodyOf(context, {});
  await stop(context.var.user, idOf(context), seen);
  return context.json({});
});

routes.post("/answers/:id/decisions", async (context) => {
  const { seen, decision } = await bodyOf(context, { decision: decisionSchema });
  await decide(context.var.user, idOf(context), seen, decision);
  return context.json({});
});

routes.get("/photos/:id", async (context) => {
  const photo = await readPhoto(pool, context.var.user, context.req.path);
  if (!photo) return context.text("You have no such photo.", 404);
  return context.body(photo.bytes, 200, { "content-type": photo.type, "x-content-type-options": "nosniff" });
});

function idOf(context: Context): string {
  return check(idSchema, context.req.param("id"));
}

async function bodyOf<Fields extends z.ZodRawShape>(context: Context, fields: Fields) {
  const isJSON = context.req.header("content-type")?.startsWith("application/json"); // unlike a form of another site
  const body = isJSON && (await context.req.json().catch(() => null));
  if (!body) throw new HTTPException(400, { message: "The body must be JSON." });
  return check(z.object({ seen: z.string() }).and(z.object(fields)), body);
}

function check<Value>(schema: z.ZodType<Value>, value: unknown): Value {
  const result = schema.safeParse(value);
  if (!result.success) throw new HTTPException(400, { message: z.prettifyError(result.error) });
  return result.data;
}
