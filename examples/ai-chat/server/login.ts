// A login without passwords, and the tokens for Skein. A real application checks its own session here.

import { readFileSync } from "node:fs";
import { Hono } from "hono";
import { getCookie, setCookie } from "hono/cookie";
import { SignJWT } from "jose";

const { SKEIN_TOKEN_KEYS = "secret.key", CHAT_SOCKET = "ws://127.0.0.1:4000/socket" } = process.env;

export type Login = { Variables: { user: string } };

/** login lets only the requests of users pass, and sets `context.var.user`. */
export const login = new Hono<Login>();

login.get("/login", (context) => {
  setCookie(context, "chat_user", context.req.query("user") ?? "", { httpOnly: true, sameSite: "Lax" });
  return context.redirect("/");
});

login.use(async (context, next) => {
  context.header("cache-control", "no-store");
  const user = getCookie(context, "chat_user")?.match(/^\w{1,20}$/)?.[0];
  if (!user) return context.text("You are logged out. Log in again in another tab.", 401);

  // Tabs share the cookie, so each write names the user whom its page shows.
  const shown = context.req.query("user");
  const isWrite = context.req.method === "POST";
  if (!shown && isWrite) return context.text("This page is out of date. Copy your text, and reload it.", 409);
  if (shown && shown !== user) return context.text(`Another user has logged in. This page belongs to ${shown}.`, 409);

  context.set("user", user);
  return next();
});

login.get("/session", (context) => context.json({ user: context.var.user, socket: CHAT_SOCKET }));

login.get("/token", async (context) => {
  // The comment keeps the build of Next.js from packing the whole project, with the key.
  const secret = Buffer.from(readFileSync(/* turbopackIgnore: true */ SKEIN_TOKEN_KEYS, "utf8").trim());
  const token = new SignJWT({ sub: context.var.user }).setProtectedHeader({ alg: "HS256" }).setExpirationTime("1h");
  return context.json({ token: await token.sign(secret) });
});
