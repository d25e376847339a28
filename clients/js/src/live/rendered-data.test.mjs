// Who may see the option initialData, in queries and in lists.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { everybody } from "../index.js";
import { Site, watch } from "../testing/scripted-query.mjs";

const rows = (id) => [{ id }];
const renderedFor = (user) => ({ initialData: rows("rendered"), renderedFor: user });
const shownBy = (live) => (live.items ?? live.data)?.[0]?.id;

/** siteOf returns a site whose browser has a user's cookie, and whose route never responds. */
const siteOf = (t, user, options) => Object.assign(new Site(t, options), { user, latency: Infinity });

async function logIn(site, user) {
  site.client.disconnect();
  site.user = user;
  site.client.connect();
  await site.pass(100);
}

const kinds = {
  query: (site, options) => site.query("project:1", options),
  list: (site, options) => site.client.list("project:1", { event: "item", load: site.load, ...options }),
};

for (const [kind, open] of Object.entries(kinds)) {
  describe(kind, () => {
    const users = [["ada", "ada", true], [7, "7", true], ["", "", true], ["ada", "bob"], ["ada", ""], ["", "ada"]];
    for (const [owner, user, isShown = false] of users) {
      test(`data for "${owner}" is ${isShown ? "shown" : "never shown"} to the first user "${user}"`, async (t) => {
        const expected = isShown ? "rendered" : undefined;
        const site = siteOf(t, user, { expectedUser: user });
        const live = open(site, renderedFor(owner));
        assert.equal(shownBy(live), expected);
        await site.pass(100);
        assert.equal(shownBy(live), expected);
      });

      test(`without expectedUser, data for "${owner}" waits until the edge has named "${user}"`, async (t) => {
        const site = siteOf(t, user);
        const live = open(site, renderedFor(owner));
        assert.deepEqual([live.status, shownBy(live)], ["loading", undefined]);
        const seen = watch(live);
        await site.pass(100);
        assert.equal(seen.some((line) => line.includes("rendered")), isShown);
      });
    }

    test("without expectedUser, a disconnect hides the data at once, until its user is back", async (t) => {
      const site = siteOf(t, "ada");
      const live = open(site, renderedFor("ada"));
      await site.pass(100);
      site.client.disconnect();
      assert.deepEqual([live.status, shownBy(live)], ["loading", undefined]);

      await logIn(site, "bob");
      assert.deepEqual([shownBy(live), shownBy(open(site, renderedFor("ada")))], [undefined, undefined]);
      assert.equal(shownBy(open(site, renderedFor("bob"))), "rendered");
      await logIn(site, "ada");
      assert.equal(shownBy(live), "rendered");
    });

    for (const options of [{}, { expectedUser: "ada" }]) {
      test(`any refusal hides the data with ${JSON.stringify(options)} until the next admission`, async (t) => {
        const site = siteOf(t, "ada", options);
        const live = open(site, renderedFor("ada"));
        await site.pass(100);
        site.drop(4403, '{"reason":"no session"}');
        await site.pass(0);
        assert.deepEqual([shownBy(live), shownBy(open(site, renderedFor("ada")))], [undefined, undefined]);

        site.isDown = true;
        await site.pass(10_000);
        assert.equal(shownBy(live), undefined);
        site.isDown = false;
        await site.pass(11_000);
        assert.equal(shownBy(live), "rendered");
      });
    }

    test("data for everybody needs no user, and outlasts a login and the client", async (t) => {
      const site = siteOf(t, "ada");
      const live = open(site, renderedFor(everybody));
      assert.equal(shownBy(live), "rendered");
      await site.pass(100);
      await logIn(site, "bob");
      assert.equal(shownBy(live), "rendered");
      await site.client.close();
      assert.equal(shownBy(live), "rendered");
    });

    test("the data does not return after a load has replaced it", async (t) => {
      const site = Object.assign(siteOf(t, "ada"), { latency: 0, value: rows("loaded") });
      const live = open(site, renderedFor("ada"));
      await site.pass(100);
      assert.equal(shownBy(live), "loaded");
      site.latency = Infinity;
      await logIn(site, "bob");
      await logIn(site, "ada");
      assert.equal(shownBy(live), undefined);
    });

    test("data that has waited for its user does not appear under another route", async (t) => {
      const site = siteOf(t, "ada");
      const live = open(site, renderedFor("ada"));
      void live.reload({ load: (signal) => site.load(signal) });
      await site.pass(100);
      assert.equal(shownBy(live), undefined);
    });

    test("data without renderedFor is shown to nobody, causes one warning, and does not hinder the load", async (t) => {
      const warn = t.mock.method(console, "warn", () => {}).mock;
      const site = Object.assign(siteOf(t, "bob", { expectedUser: "bob" }), { latency: 500, value: rows("loaded") });
      const seen = [open(site, { initialData: rows("rendered") }), open(site, renderedFor(undefined))].map(watch);
      await site.pass(1000);
      for (const lines of seen) assert.deepEqual(lines.slice(1), ['current [{"id":"loaded"}]']);
      assert.doesNotMatch(seen.join(), /rendered/);
      assert.equal(warn.callCount(), 1);
      assert.match(warn.calls[0].arguments[0], /initialData is ignored.*renderedFor/);
    });

    test("renderedFor must name a user, but only beside data", (t) => {
      const site = siteOf(t, "ada");
      for (const user of [null, true, { id: 7 }, 1.5]) {
        assert.throws(() => open(site, renderedFor(user)), /renderedFor must be/);
      }
      assert.equal(open(site, { renderedFor: null }).status, "loading");
    });
  });
}
