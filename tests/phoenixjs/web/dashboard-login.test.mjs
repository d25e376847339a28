// The login of the dashboard with a real OpenID Connect provider. Like many hosted providers,
// it puts only sub into the ID token, and returns all other claims from UserInfo.

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import path from "node:path";
import { test } from "node:test";
import Provider from "oidc-provider";
import { addresses, Fleet } from "../lib/fleet.mjs";

const accounts = {
  ada: { email: "Ada@Example.com", email_verified: true, groups: ["cn=sre,ou=groups"], realm_access: { roles: ["support"] } },
  bob: { email: "ada@example.com", preferred_username: "bob", groups: ["sales"] },
  eve: {},
};

/** start runs a provider and a dashboard until the test ends. */
async function start(t, settings, client = {}) {
  const [issuer, url] = (await addresses(2)).map((address) => new URL(`http://${address}`));
  const folder = mkdtempSync(path.join(tmpdir(), "skein-oidc-"));
  const site = {
    login: (user) => login(url, user),
    setSecret(secret, file = secret) {
      writeFileSync(path.join(folder, "secret"), file);
      site.serve = new Provider(issuer.origin, {
        clients: [{ client_id: "skein", client_secret: secret, redirect_uris: [`${url}dashboard/login/oidc/callback`], ...client }],
        claims: { email: ["email", "email_verified"], profile: ["preferred_username", "realm_access"], groups: ["groups"] },
        findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...accounts[sub] }) }),
      }).callback();
    },
  };
  site.setSecret("first");
  const server = createServer((request, response) => (request.url === "/me" && site.userInfo ? site.userInfo(response) : site.serve(request, response)));
  await once(server.listen(issuer.port, issuer.hostname), "listening");
  const fleet = new Fleet({
    routers: 1,
    edges: 0,
    dashboard: url.host,
    config: JSON.stringify({
      insecure: true,
      api_keys: [],
      dashboard_url: url.origin,
      dashboard_oidc_issuer: issuer.origin,
      dashboard_oidc_client_id: "skein",
      dashboard_oidc_secret_file: path.join(folder, "secret"),
      ...settings,
    }),
  });
  t.after(async () => {
    await Promise.all([...fleet.presence, ...fleet.routers].map((member) => member.stop("SIGKILL")));
    server.close().closeAllConnections();
    rmSync(folder, { recursive: true });
  });
  await fleet.start();
  return site;
}

/** login follows the redirects and sends the forms. It returns the user and the scopes, or the error page. */
async function login(dashboard, user) {
  const cookies = new Map();
  async function visit(url, body) {
    const response = await fetch(url, { method: body ? "POST" : "GET", body, redirect: "manual", headers: { cookie: [...cookies.values()].join("; ") } });
    for (const cookie of response.headers.getSetCookie()) cookies.set(cookie.split("=")[0], cookie.split(";")[0]);
    const text = await response.text();
    if (response.headers.has("location")) return visit(new URL(response.headers.get("location"), url));
    const prompt = /name="prompt" value="(\w+)"/.exec(text)?.[1];
    return prompt ? visit(url, new URLSearchParams({ prompt, login: user, password: "any" })) : text;
  }
  const page = await visit(`${dashboard}dashboard/login/oidc`);
  const session = JSON.parse(await visit(`${dashboard}dashboard/session.json`));
  return session.scopes ? `${session.user}: ${session.scopes}` : page;
}

test("groups", async (t) => {
  const site = await start(t, { dashboard_oidc_scopes: ["cn=sre,ou=groups=admin"] });
  await t.test("come from UserInfo, and can contain commas", async () => assert.equal(await site.login("ada"), "Ada@Example.com: admin"));
  await t.test("are named in a rejection", async () => {
    assert.match(await site.login("bob"), /bob has no permission.*\["sales"\] of the claim groups/);
    assert.match(await site.login("eve"), /no value for the claim groups/);
  });
  await t.test("a new client secret needs no restart", async () => {
    site.setSecret("se+cond=", '\ufeffCLIENT_SECRET="se+cond="\r\n');
    assert.equal(await site.login("ada"), "Ada@Example.com: admin");
  });
  await t.test("UserInfo must succeed, and belong to the user", async () => {
    site.userInfo = (response) => response.end(JSON.stringify({ sub: "ada", ...accounts.ada }));
    assert.match(await site.login("eve"), /belongs to another user/);
    site.userInfo = (response) => response.writeHead(503).end("maintenance");
    assert.match(await site.login("ada"), /UserInfo failed: 503.*maintenance/);
  });
});

test("an address counts in any case, but only if it is verified", async (t) => {
  const site = await start(t, { dashboard_oidc_claim: "email", dashboard_oidc_scopes: ["ada@example.com=inspect"] });
  assert.equal(await site.login("ada"), "Ada@Example.com: inspect");
  assert.match(await site.login("bob"), /email_verified/);
});

test("a nested claim, and a client that may request few scopes", async (t) => {
  const settings = { dashboard_oidc_claim: "realm_access.roles", dashboard_oidc_scopes: ["support=inspect"] };
  const client = { scope: "openid profile" };
  const usual = await start(t, settings, client);
  assert.match(await usual.login("ada"), /invalid_scope.*not allowed.*dashboard-oidc-request-scopes/);
  const adapted = await start(t, { ...settings, dashboard_oidc_request_scopes: ["profile"] }, client);
  assert.equal(await adapted.login("ada"), "ada: inspect");
});
