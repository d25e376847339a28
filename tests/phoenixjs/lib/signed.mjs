// Tokens as a backend signs them.

import { createHmac, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { scratch } from "./scratch.mjs";

const secret = randomBytes(32).toString("hex");

/** keyFile is the value for token_secrets. */
export const keyFile = path.join(scratch("key"), "secret");
writeFileSync(keyFile, secret, { mode: 0o600 });

/** jwkFile has the same secret for token_keys, in which the last release reads it too. */
export const jwkFile = `${keyFile}.jwk`;
writeFileSync(jwkFile, JSON.stringify({ kty: "oct", k: Buffer.from(secret).toString("base64url") }), { mode: 0o600 });

/**
 * sign returns a token that is valid for an hour.
 * @param {Record<string, unknown>} claims
 * @returns {string}
 */
export function sign(claims) {
  const text = [{ alg: "HS256", typ: "JWT" }, { exp: Math.floor(Date.now() / 1000) + 3600, ...claims }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
}
