// An API key for the backends of the manual, and the setting with which Skein accepts it.

import { createHash } from "node:crypto";

export const apiKey = "skein_the-key-of-the-backends-in-the-manual";

const hash = createHash("sha256").update(apiKey).digest("hex");

/** @type {(...scopes: string[]) => string} returns a line of skein.yaml */
export const acceptKey = (...scopes) => `api_keys: [{name: app, sha256: "${hash}", scopes: [${scopes}]}]\n`;
