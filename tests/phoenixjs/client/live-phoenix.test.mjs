// Queries and lists over each version of phoenix.js, with a scripted edge and a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { SkeinClient } from "../../../clients/js/src/index.js";
import { mockClock } from "../../../clients/js/src/testing/scripted-edge.mjs";
import { Site, stateOf } from "../../../clients/js/src/testing/scripted-query.mjs";
import { versions } from "../lib/client.mjs";

const interruptions = {
  async "a join that an outage has interrupted"(site) {
    site.rejections.set("project:1", null);
    site.drop();
    await site.pass(2000);
    Object.assign(site, { isDown: true }).drop();
    await site.pass(12_000, 500);
    site.rejections.clear();
    site.isDown = false;
  },
  async "a close and a reload"(site, ...screens) {
    site.closeChannel();
    await site.pass(2000);
    await Promise.all(screens.map((screen) => screen.reload()));
    assert.deepEqual([screens.map(stateOf), site.joinParams.token], [["current", "current"], "token-2"]);
  },
};

for (const [version, { LongPoll, Socket }] of Object.entries(versions)) {
  for (const [name, interrupt] of Object.entries(interruptions)) {
    test(`phoenix ${version}: a page is live after ${name}`, async (t) => {
      let tokens = 0;
      const site = Object.assign(new Site(t, { Socket, getToken: () => `token-${++tokens}` }), { value: [] });
      const query = site.query();
      const list = site.client.list("project:1", { event: "item", load: site.load });
      await site.pass(2000);
      await interrupt(site, query, list);
      await site.pass(12_000, 500);

      site.change([{ id: 1 }]);
      site.publish("project:1", "item", { id: 1 });
      await site.pass(2000);
      await list.channel.send("say");
      assert.deepEqual([query.data, list.items, site.errors], [site.value, site.value, []]);
      assert.deepEqual([query, list].map(stateOf), ["current", "current"]);
    });
  }

  test(`phoenix ${version}: a list refreshes by default`, async (t) => {
    const site = Object.assign(new Site(t, { Socket }), { value: [] });
    const list = site.client.list("project:1", { event: "item", load: site.load });
    await site.pass(2000);
    site.value = [{ id: 1 }];
    await site.pass(67_000, 1000);
    assert.deepEqual([list.items, site.loads.length], [site.value, 2]);
  });

  for (const body of [{ message: "Bad Gateway" }, { status: 503 }, { status: 200 }]) {
    test(`phoenix ${version}: long-poll continues after the response ${JSON.stringify(body)}`, async (t) => {
      const pass = mockClock(t);
      const polls = t.mock.method(LongPoll.prototype, "ajax", () => {}).mock;
      const respond = (response) => polls.calls.at(-1).arguments.at(-1)(response);
      const errors = [];
      const socket = new Socket("ws://edge/socket", { transport: LongPoll });
      const client = new SkeinClient(socket, { onError: (error) => errors.push(error) });
      t.after(() => client.close());
      client.connect();
      await pass(0);
      respond({ status: 410, token: "first" });

      respond(body);
      assert.deepEqual([client.state, errors.length], ["waiting", 1]);
      await pass(1000);
      await pass(0);
      respond({ status: 410, token: "second" });
      assert.equal(client.state, "open");
    });
  }
}

for (const [version, { Socket }] of [...Object.entries(versions), ["absent", {}]]) {
  for (const hasQuery of [false, true]) {
    test(`phoenix ${version}: a refused return closes a list ${hasQuery ? "beside a query" : "again"}`, async (t) => {
      const site = Object.assign(new Site(t, { Socket, getToken: () => "token" }), { value: [{ id: 1 }] });
      const list = site.client.list("project:1", { event: "item", load: site.load });
      const query = hasQuery ? site.query() : null;
      await site.pass(2000);
      site.rejections.set("project:1", "no member");
      site.closeChannel();
      await site.pass(2000);

      query?.reload();
      const reloading = list.reload();
      await assert.rejects(list.channel.send("say"), { reason: "channel closed" });
      await reloading;
      assert.deepEqual([stateOf(list), list.channel.state, list.items], ["stale: removed", "closed", site.value]);
      assert.ok(site.errors.includes('join "project:1": no member'), `${site.errors}`);

      site.drop();
      await site.pass(60_000, 2000);
      assert.equal(site.joins.length > 2, hasQuery, `${site.joins}`);

      site.rejections.clear();
      await list.reload();
      await list.channel.send("say");
      assert.equal(stateOf(list), "current");
    });
  }
}
