// A login without passwords, and the tokens for Skein. A real application checks its own session here.

import { readFileSync } from "node:fs";
import { Router } from "express";
import { SignJWT } from "jose";

const { SKEIN_TOKEN_KEYS = "secret.key", CHAT_SOCKET = "ws://127.0.0.1:4000/socket" } = process.env;
const secret = Buffer.from(readFileSync(SKEIN_TOKEN_KEYS, "utf8").trim());

/** login lets only the requests of users pass, and sets `response.locals.user`. */
export const login = Router();

login.get("/login", ({ query }, response) => {
  response.cookie("chat_user", String(query.user), { httpOnly: true, sameSite: "lax" }).redirect("/");
});

login.use((request, response, next) => {
  const user = request.headers.cookie?.match(/(?:^|; )chat_user=(\w{1,20})(?:;|$)/)?.[1];
  if (!user) return void response.status(401).send("log in first");

  response.locals.user = user;
  response.set("cache-control", "no-store");
  next();
});

login.get("/session", (_, response) => {
  response.json({ user: response.locals.user, socket: CHAT_SOCKET });
});

login.get("/token", async (_, response) => {
  const token = new SignJWT({ sub: response.locals.user }).setProtectedHeader({ alg: "HS256" }).setExpirationTime("1h");
  response.json({ token: await token.sign(secret) });
});
