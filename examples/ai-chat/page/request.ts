// Calls the routes of the server, as the user whom the page shows.

import { otherUser, routePrefix } from "../types";
import { client, user } from "./session";

/** request returns the JSON of a route, and posts the body if there is one. A refusal is an error with a `status`. */
export async function request<Result>(path: string, body?: object, signal?: AbortSignal): Promise<Result> {
  const url = `${routePrefix}${path}?user=${encodeURIComponent(user)}`;
  const post = body && { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };

  const response = await fetch(url, { ...post, signal: signal ?? AbortSignal.timeout(45_000) }).catch((cause) => {
    throw new Error(`The server has not responded: ${cause.message}`, { cause });
  });
  if (response.ok) return response.json();

  const { status } = response;
  const isExplained = status < 500 && response.headers.get("content-type")?.startsWith("text/plain");
  const message = isExplained ? await response.text() : `The server has responded with status ${status}.`;
  if (status === 401 || message === otherUser) void client.refreshToken(); // it finds the same, and closes the socket
  throw Object.assign(new Error(message), { status });
}

/** insist posts a write that is safe to repeat. Unless the server refuses it, it tries again after 1, 2, 4 and 8 s. */
export function insist(path: string, body: object, delay = 1000): Promise<unknown> {
  return request(path, body).catch(async (error) => {
    if (error.status < 500 || delay > 8000) throw error;
    await new Promise((resolve) => setTimeout(resolve, delay));
    return insist(path, body, 2 * delay);
  });
}
