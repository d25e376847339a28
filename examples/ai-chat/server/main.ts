// Serves the pages and their routes, and writes answers. Any number of these processes can run.

import { safeValidateUIMessages } from "ai";
import express from "express";
import type { Batch, Chat, Message } from "../types";
import { readChunks, stop } from "./answers";
import { ask, readChat } from "./chats";
import { pool } from "./database";
import { login } from "./login";
import { writeAnswers } from "./writer";

const url = new URL(process.env.CHAT_URL ?? "http://127.0.0.1:8080");
const idPattern = /^[\w-]{1,64}$/;

const app = express();
app.use(express.static("public"), express.static("dist/page"), login, express.json());

app.param("id", (_, response, next, id) => {
  if (idPattern.test(id)) next();
  else response.status(400).send("an id must have 1 to 64 letters, digits or dashes");
});

app.get("/chats/:id", async ({ params: { id } }, response) => {
  response.json({ id, messages: await readChat(response.locals.user, id) } satisfies Chat);
});

app.post("/chats/:id", async ({ params, body }, response) => {
  const checked = await safeValidateUIMessages<Message>({ messages: [body?.question] });
  const question = checked.success ? checked.data[0] : undefined;
  const isQuestion = question?.role === "user" && idPattern.test(question.id);
  if (!isQuestion) return void response.status(400).send("the question must be a message of the user, with an id");

  response.json({ id: await ask(response.locals.user, params.id, { ...question, metadata: undefined }) });
  await writeAnswers();
});

app.get("/answers/:id", async ({ params }, response) => {
  const chunks = await readChunks(pool, response.locals.user, params.id);
  if (chunks) response.json({ start: 0, chunks } satisfies Batch);
  else response.status(404).send("you have no such answer");
});

app.post("/answers/:id/stop", async ({ params }, response) => {
  const found = await stop(response.locals.user, params.id);
  if (found) response.json({});
  else response.status(404).send("you have no such answer");
});

app.listen(Number(url.port || 80), url.hostname, (error) => {
  if (error) throw error;
  console.log(`\nOpen the chat in two windows: ${url}\n`);
  setInterval(writeAnswers, 1000);
});
