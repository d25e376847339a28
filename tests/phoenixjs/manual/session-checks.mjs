// Checks the rule for sessions in docs/edits-and-logouts.md against an app that has these additions:
//
// - /login/ada?seconds=N logs in with that idle timeout, POST /logout logs out, and /page is an ordinary page.
// - A request with ?hold=FILE creates that file after it has read its session, and waits until the file is gone.

import assert from "node:assert/strict";
import { existsSync, rmSync } from "node:fs";
import path from "node:path";
import { scratch } from "../lib/scratch.mjs";
import { eventually } from "../lib/wait.mjs";

/** A Visitor keeps the cookies that it receives, in the order of the responses. */
class Visitor {
  #cookies = new Map();

  constructor(origin) {
    this.origin = origin;
  }

  async request(route, method = "GET") {
    const headers = { cookie: [...this.#cookies.values()].join("; ") };
    const response = await fetch(this.origin + route, { method, headers, redirect: "manual" });
    await response.arrayBuffer();

    const cookies = response.headers.getSetCookie();
    for (const cookie of cookies) this.#cookies.set(cookie.split("=")[0], cookie.split(";")[0]);
    return { status: response.status, cookies };
  }

  logIn = (seconds = 3600) => this.request(`/login/ada?seconds=${seconds}`);
  logOut = () => this.request("/logout", "POST");

  async mayLoad(route) {
    const { status } = await this.request(route);
    assert.ok([200, 401, 403].includes(status), `${route}: status ${status}`);
    return status === 200;
  }

  /** during runs an action while a request is under way, and returns the response to that request. */
  async during(route, action) {
    const file = path.join(scratch("hold"), "held");
    const response = this.request(`${route}?hold=${file}`);
    await eventually("the request is held", () => existsSync(file));
    await action();
    rmSync(file);
    return response;
  }
}

/** checkSessions takes routes that Ada may load, and one that rejects her. */
export async function checkSessions(t, origin, routes, forbidden) {
  for (const route of [...routes, forbidden]) {
    await t.test(`a logout and a login last although ${route} is slow`, async () => {
      const ada = new Visitor(origin);
      await ada.logIn();
      const first = await ada.during(route, ada.logOut);
      assert.equal(await ada.mayLoad(routes[0]), false, "the logout was undone");

      const second = await ada.during(route, ada.logIn);
      assert.equal(await ada.mayLoad(routes[0]), true, "the login was lost");

      const third = await ada.during(route, () => ada.logOut().then(() => ada.logIn()));
      assert.equal(await ada.mayLoad(routes[0]), true, "the second login was lost");
      assert.deepEqual([first, second, third].flatMap(({ cookies }) => cookies), []);
    });
  }

  await t.test("a page view renews the session", async () => {
    const ada = new Visitor(origin);
    await ada.logIn();
    assert.equal((await ada.request("/page")).cookies.length, 1);
  });

  await t.test("an idle session ends in spite of background requests", async () => {
    const ada = new Visitor(origin);
    await ada.logIn(1);
    await eventually("the end of the session", async () => {
      const allowed = await Promise.all(routes.map((route) => ada.mayLoad(route)));
      return !allowed.includes(true);
    });
  });
}
