// The user, and the page's connection to Skein.

import { SkeinClient } from "@skein-mesh/client";
import { request } from "./request";

const session = await request<{ user: string; socket: string }>("/session").catch((error) => {
  if (error.status === 401) location.replace("/login.html");
  else document.body.textContent = `${error.message}. Please reload the page.`;
  return new Promise<never>(() => {});
});

export const { user } = session;
export const client = new SkeinClient(session.socket, { expectedUser: user, getToken: "/token" });
client.connect();
