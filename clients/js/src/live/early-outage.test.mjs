// The option loadEarly with expectedUser, while nothing confirms the user.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Site, stateOf, watch } from "../testing/scripted-query.mjs";

const after = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));
const jwtOf = (claims) => `e30.${Buffer.from(JSON.stringify(claims)).toString("base64url")}.x`;

/** refusing is a transport whose attempts fail after 400 ms, and silent is one whose attempts get no response. */
function refusing() {
  const conn = silent();
  void after(400).then(() => conn.onclose?.({ code: 1006, reason: "" }));
  return conn;
}
function silent() {
  return { readyState: 0, send() {}, close() {} };
}

const logins = { "a cookie": null, "a JWT without sub": async () => jwtOf({ user_id: "ada" }) };
const outages = { "refuses connections": refusing, "does not respond": silent };

/** openPair opens a plain query and an early one. Each result has the route, and the time at which its load began. */
function openPair(site, latency) {
  const start = Date.now();
  return [false, true].map((loadEarly) => {
    const loads = [];
    const route = (name) => async () => {
      const result = `${name} ${Date.now() - start}`;
      loads.push(result);
      await after(latency);
      return result;
    };
    const query = site.query("project:1", { load: route("a"), loadEarly, refresh: 5000 });
    return { query, route, loads, seen: watch(query) };
  });
}

/** assertAlike lets time pass, and compares what the two queries show at each step. */
async function assertAlike(site, [plain, early], milliseconds) {
  const shownBy = ({ query }) => `${stateOf(query)} ${query.data}`;
  for (let time = 0; time < milliseconds; time += 100) {
    await site.pass(100);
    assert.equal(shownBy(early), shownBy(plain));
  }
}

for (const [login, getToken] of Object.entries(logins)) {
  for (const [outage, transport] of Object.entries(outages)) {
    describe(`with ${login}, while Skein ${outage}`, () => {
      function siteOf(t) {
        t.mock.method(Math, "random", () => 0.5);
        return new Site(t, { expectedUser: "ada", getToken, transport });
      }

      for (const latency of [100, 4000]) {
        test(`a query shows the same as a plain one, but not its early result of ${latency} ms`, async (t) => {
          const site = siteOf(t);
          const [plain, early] = openPair(site, latency);
          await assertAlike(site, [plain, early], 30_000);

          assert.match(early.seen.at(-1), /^stale: not connected "a \d+"$/);
          assert.deepEqual(early.loads, ["a 0", ...plain.loads]);
          assert.deepEqual(early.seen.filter((line) => line.includes('"a 0"')), []);
        });
      }

      test("a query shows each new route as soon as a plain one", async (t) => {
        const site = siteOf(t);
        const pair = openPair(site, 100);
        for (const name of ["b", "c", "d", "e", "f", "g"]) {
          await assertAlike(site, pair, 1000);
          for (const { query, route } of pair) void query.reload({ load: route(name) });
        }
        await assertAlike(site, pair, 1000);
        assert.match(pair[1].query.data, /^g /);
      });

      test("a list shows nothing, like a plain one", async (t) => {
        const site = Object.assign(siteOf(t), { value: [{ id: 1 }] });
        const open = (loadEarly) => site.client.list("project:1", { event: "item", load: site.load, loadEarly });
        const lists = [open(false), open(true)];
        await site.pass(100_000, 500);
        assert.deepEqual(lists.map(({ status, items }) => [status, items]), [["loading", []], ["loading", []]]);
      });
    });
  }
}

test("a query that begins during an outage makes only the loads of a plain one", async (t) => {
  const site = Object.assign(new Site(t, { expectedUser: "ada" }), { isDown: true });
  await site.pass(1000);
  const [plain, early] = openPair(site, 100);
  await assertAlike(site, [plain, early], 2000);
  assert.deepEqual([early.query.data, early.loads], ["a 0", ["a 0"]]);
});
