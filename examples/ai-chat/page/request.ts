// Calls the routes of the server.

/** request returns the JSON of a route, and posts the body if there is one. Its errors have the `status`. */
export async function request<Result>(url: string, body?: object, signal?: AbortSignal): Promise<Result> {
  const post = body && { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(url, { ...post, signal });
  if (response.ok) return response.json();

  const { status, statusText } = response;
  const reason = status < 500 ? await response.text() : statusText;
  throw Object.assign(new Error(`${url}: status ${status}: ${reason}`), { status });
}
