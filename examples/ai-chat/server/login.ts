// A login without passwords, its logout, and the tokens for Skein.

import { readFileSync } from "node:fs";
import { type Context, Hono } from "hono";
import { deleteCookie, getCookie, setCookie } from "hono/cookie";
import { SignJWT } from "jose";
import { otherUser } from "../types";
import { disconnect, pool, transaction } from "./database";

const { SKEIN_TOKEN_SECRETS = "secret.key", CHAT_SOCKET = "ws://127.0.0.1:4000/socket" } = process.env;

export type Login = { Variables: { user: string; name?: string } };

/** userOf returns the user of a request, if there is one. Replace its body with a look at your own session. */
async function userOf(context: Context): Promise<{ id?: string; name?: string | null } | undefined> {
  const id = getCookie(context, "chat_login");
  const hasEnded = id && (await pool.query("SELECT FROM ended_logins WHERE id = $1", [id])).rowCount;
  return hasEnded ? undefined : { id: getCookie(context, "chat_user")?.match(/^\w{1,20}$/)?.[0] };
}

/** endLogin stores the end, because a disconnected tab can ask for a token before its cookies have changed. */
async function endLogin(context: Context): Promise<void> {
  const user = (await userOf(context))?.id;
  if (!user) return;

  await transaction(async (db) => {
    const id = getCookie(context, "chat_login");
    if (id) await db.query("INSERT INTO ended_logins VALUES ($1) ON CONFLICT DO NOTHING", [id]);
    await disconnect(db, user);
  });
}

/** login lets only the requests of users pass, and sets `context.var.user`. */
export const login = new Hono<Login>();

login.get("/login", async (context) => {
  await endLogin(context);
  setCookie(context, "chat_login", crypto.randomUUID(), { httpOnly: true, sameSite: "Lax" });
  setCookie(context, "chat_user", context.req.query("user") ?? "", { httpOnly: true, sameSite: "Lax" });
  const pathOnThisSite = context.req.query("next")?.match(/^\/(?![/\\])[!-~]*$/)?.[0];
  return context.redirect(pathOnThisSite ?? "/");
});

login.use(async (context, next) => {
  context.header("cache-control", "no-store");
  const { id: user, name } = (await userOf(context)) ?? {};
  if (!user) return context.text("You are logged out. Log in again in another tab.", 401);
  if (user.includes(":")) throw new Error(`the id ${user} has a colon, which separates the parts of a topic`);

  // Tabs share the cookie, so each write names the user whom its page shows.
  const shown = context.req.query("user");
  const isWrite = context.req.method === "POST";
  if (!shown && isWrite) return context.text("This page is out of date. Copy your text, and reload it.", 409);
  if (shown && shown !== user) return context.text(otherUser, 409);

  context.set("user", user);
  context.set("name", name ?? undefined);
  return next();
});

login.post("/logout", async (context) => {
  await endLogin(context);
  for (const name of ["chat_user", "chat_login"]) deleteCookie(context, name);
  return context.json({});
});

login.get("/session", ({ json, var: { user, name } }) => json({ user, name, socket: CHAT_SOCKET }));

login.get("/token", async (context) => {
  // The comment keeps the build of Next.js from packing the whole project, with the key.
  const secret = Buffer.from(readFileSync(/* turbopackIgnore: true */ SKEIN_TOKEN_SECRETS, "utf8").trim());
  const token = new SignJWT({ sub: context.var.user }).setProtectedHeader({ alg: "HS256" }).setExpirationTime("1h");
  return context.json({ token: await token.sign(secret) });
});
