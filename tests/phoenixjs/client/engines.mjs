// The chat of docs/chat.md in three browser engines. tests/clients runs this file in make check.

import assert from "node:assert/strict";
import { after, before, beforeEach, describe, test } from "node:test";
import { ChatApp } from "../manual/chat-app.mjs";
import { TabsApp, testSharedStore } from "./shared-store.mjs";
import { eventually } from "../lib/wait.mjs";
import { WebDriver, engines } from "../lib/webdriver.mjs";

const chat = new ChatApp();
const tabsApp = new TabsApp();
before(() => Promise.all([chat.start(), tabsApp.start()]));
after(() => Promise.all([chat.stop(), tabsApp.stop()]));

const until = (tab, check, ...args) => eventually(`${check} for [${args}]`, () => tab.run(check, ...args));
const has = (tab, status) => until(tab, (expected) => window.seen?.status === expected, status);
const joins = (tab) => until(tab, () => window.room?.state === "joined");

async function shows(tab, ...messages) {
  await until(tab, (count) => window.seen?.messages.length === count, messages.length);
  assert.deepEqual(await tab.run(() => window.seen.messages), messages);
}

/** saysOffline stops the edge, and leaves a message in the store of a tab. */
async function saysOffline(tab, text) {
  await chat.edge.stop("SIGKILL");
  await tab.run((text) => void window.say(text), text);
  await until(tab, (text) => Object.values(localStorage).join().includes(text), text);
}

test("the handlers refuse a request without a signature", async () => {
  assert.equal((await fetch(`${chat.url}/skein/join`, { method: "POST", body: "{}" })).status, 400);
});

for (const engine of Object.keys(engines)) {
  describe(engine, () => {
    const browser = new WebDriver(engine);
    let first, second;
    before(async () => {
      await browser.start();
      [first, second] = [await browser.tab(), await browser.tab()];
    });
    after(() => browser.stop());
    beforeEach(async () => {
      await chat.db.query("TRUNCATE messages");
      await first.visit(`${chat.url}/login/ada`);
      await joins(first);
    });

    test("a second tab sees typing, and a message that has waited through a reload", async () => {
      await second.visit(chat.url);
      await joins(second);
      await first.run(() => void (window.type(), window.say("")));
      await until(first, () => window.seen.errors.join() === "invalid text");
      await until(second, () => window.seen.typing.join() === "ada");
      await saysOffline(first, "größer 😀");
      await first.visit(chat.url);
      await chat.edge.start();
      for (const tab of [first, second]) await shows(tab, "ada: größer 😀");
      assert.deepEqual(await chat.stored(), ["ada: größer 😀"]);
    });

    test("a message that the database refuses fails alone, and one that meets an outage is retried", async (t) => {
      t.after(() => chat.db.query("DROP FUNCTION refuse CASCADE; DROP SEQUENCE attempts"));
      await chat.db.query(`CREATE SEQUENCE attempts;
        CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          IF NEW.text = 'never' THEN RAISE check_violation; END IF;
          IF nextval('attempts') = 1 THEN RAISE admin_shutdown; END IF;
          RETURN NEW;
        END $$;
        CREATE TRIGGER refuse BEFORE INSERT ON messages FOR EACH ROW EXECUTE FUNCTION refuse()`);
      await first.run(() => void ["never", "later"].forEach(window.say));
      await shows(first, "ada: later");
      assert.deepEqual(await first.run(() => window.seen.errors), ["not stored"]);
    });

    test("after a gap, the page shows a failing load, and then drops a deleted message", async () => {
      await first.run(() => void ["kept", "deleted"].forEach(window.say));
      await shows(first, "ada: kept", "ada: deleted");
      await chat.db.query("DELETE FROM messages WHERE text = 'deleted'; ALTER TABLE messages RENAME TO hidden");
      await chat.fleet.routers[0].restart("SIGKILL");
      await until(first, () => window.seen.status.includes("status 500"));
      await chat.db.query("ALTER TABLE hidden RENAME TO messages");
      await has(first, "current");
      await shows(first, "ada: kept");
    });

    test("a message waits for its author while another tab has logged in somebody else", async () => {
      await saysOffline(first, "hers");
      await second.visit(`${chat.url}/login/bob`);
      await chat.edge.start();
      await has(first, "another user");
      await second.visit(chat.url); // the refused tab must not keep a new connection out
      await joins(second);
      await second.run(() => void window.say("his"));
      await shows(second, "bob: his");
      await shows(first);
      await second.visit(`${chat.url}/login/ada`);
      await shows(second, "bob: his", "ada: hers");
      await has(first, "current");
      assert.deepEqual(await chat.stored(), ["bob: his", "ada: hers"]);
    });

    test("a tab learns of a logout in another one", async () => {
      await second.visit(`${chat.url}/logout`);
      await has(first, "not logged in");
    });

    for (const route of ["login", "become"]) {
      test(`a tab is refused when /${route} replaces its user in another one`, async () => {
        await second.visit(`${chat.url}/${route}/bob`);
        await has(first, "another user");
        assert.equal(await first.run(async () => (await fetch("/messages/room:1?user=ada")).status), 403);
      });
    }

    test("a tab is refused when its session expires", async () => {
      await second.visit(`${chat.url}/login/carol?seconds=4`);
      await has(second, "not logged in");
    });

    test("the page works for a guest, whose message does not go out after a login", async () => {
      await first.visit(`${chat.url}/logout`);
      await first.visit(chat.url);
      await has(first, "not logged in");
      await first.run(() => void window.say("anonymous"));
      await second.visit(`${chat.url}/login/bob`);
      await has(first, "another user");
      await joins(second);
      await second.run(() => window.say("his"));
      assert.deepEqual(await chat.stored(), ["bob: his"]);
    });

    test("a client falls back to long-poll with its params, and reconnects behind another tab", async () => {
      await first.run(async (engine) => {
        const [{ Socket }, { SkeinClient, backoff }] = window.packages;
        await window.client.close();
        document.onvisibilitychange = () => (window.wasHidden ||= document.hidden);
        const socket = new Socket("/socket", { ...backoff, longPollFallbackMs: 2500 });
        const client = new SkeinClient(socket, { expectedUser: "ada", params: { engine } });
        client.connect();
        window.room = client.join("room:1");
      }, engine);
      await joins(first);
      await second.visit(`${chat.url}/messages/room:1`);
      await chat.edge.stop("SIGKILL");
      chat.calls.length = 0;
      await chat.edge.start();
      const { body } = await eventually("a connect", () => chat.calls.find(({ body }) => body.params?.engine));
      assert.deepEqual([body.info.transport, body.params.engine], ["longpoll", engine]);
      assert.ok(engine === "webkit" || (await first.run(() => window.wasHidden)), "the tab was never hidden");
      await first.run(() => window.room.send("say", { text: "polled" }));
      assert.deepEqual(await chat.stored(), ["ada: polled"]);
    });

    testSharedStore(tabsApp, browser);
  });
}
