// Uses examples/ai-chat in Chromium. It needs PostgreSQL, so tests/workspace runs it in make check.
// SKEIN_TOKENS and SKEIN_RATE set the length and the speed of the long answers, and SKEIN_OFFLINE the seconds for which
// a device is offline. SKEIN_VERBOSE=1 prints the output of the example.

import assert from "node:assert/strict";
import { after, afterEach, before, describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { Browser, checkScreens, checkTabOrder } from "../lib/browser.mjs";
import { eventually } from "../lib/wait.mjs";
import { App, build, counted, question as message, responds } from "./ai-chat-app.mjs";

const tokens = Number(process.env.SKEIN_TOKENS ?? 3000);
const rate = Number(process.env.SKEIN_RATE ?? 200);
const offlineTime = 1000 * Number(process.env.SKEIN_OFFLINE ?? 6);
const reasoning = "I can only count, but first I will look at the weather.";
const toolCall = 'weather({"city":"Oslo"}): {"city":"Oslo","celsius":21}';

const browser = new Browser();
before(() => browser.startWithoutWindows());
after(() => browser.stop());

let chats = 0;
const newChat = () => `/?chat=chat-${++chats}`;
const endless = () => `Count to 1000000 at 50 in chat ${chats}`;

/** allShowTheSame compares devices with a new one, which has only the stored messages. */
async function allShowTheSame(app, chat, devices, status, alerts = []) {
  const late = await app.open("ada", chat);
  await late.ends(status);
  const stored = await late.html();
  assert.doesNotMatch(stored, /streaming|running|…/);

  for (const device of devices) {
    await eventually("the device shows the stored chat", async () => (await device.html()) === stored).catch(() => {});
    assert.equal(await device.html(), stored);
    await device.page.locator('button:text("Ask"):enabled').waitFor();
    assert.deepEqual(await device.texts("[role=alert]"), alerts);
  }
  await late.page.close();
}

/** longAnswer lets devices reload, arrive late and go offline, with useChat and without it, while trouble happens. */
async function longAnswer(t, app, trouble = async () => {}) {
  const chat = newChat();
  const question = `Count to ${tokens} at ${rate} in chat ${chats}, and wait`; // so only the stream has the text
  const pair = () => Promise.all([app.open("ada"), app.open("ada")]);
  const [first, reloaded, late, offline] = await Promise.all([app.open("ada", chat), pair(), pair(), pair()]);
  await Promise.all([reloaded, offline].map(([device]) => device.visit(chat)));

  const id = await first.ask(question);
  const plain = `/plain.html?answer=${id}`;
  await Promise.all([reloaded, offline].map(([, device]) => device.visit(plain)));

  const at = async (part, event) => t.diagnostic(`${event} at ${await first.reaches(tokens * part)} tokens`);
  await Promise.all([
    Promise.all(offline.map((device) => device.reaches(tokens / 10))).then(async (counts) => {
      t.diagnostic(`offline at ${counts.join(" and ")} tokens`);
      for (const device of offline) await device.setOnline(false);
      await pause(offlineTime);
      for (const device of offline) await device.setOnline(true);
    }),
    at(0.2, "trouble").then(() => trouble(id)),
    at(0.5, "reload").then(() => Promise.all(reloaded.map(({ page }) => page.reload()))),
    at(0.8, "second device").then(() => Promise.all([late[0].visit(chat), late[1].visit(plain)])),
  ]);

  for (const [i, name] of ["useChat", "plain"].entries()) {
    const counts = await Promise.all([reloaded[i], late[i], offline[i]].map((each) => each.reaches(tokens)));
    t.diagnostic(`${name}: reload ${counts[0]}, second device ${counts[1]}, offline ${counts[2]}`);
    assert.deepEqual(counts, [tokens, tokens, tokens]);
  }
  for (const { page } of [first, reloaded[0], late[0], offline[0]]) {
    assert.deepEqual(await page.locator(".reasoning, code").allTextContents(), [reasoning, toolCall]);
  }

  await late[0].press("Stop");
  assert.match(await app.modelEnded(question), new RegExp(`from 0 to ${tokens}$`));
  for (const device of [reloaded[1], late[1], offline[1]]) await device.ends("stopped");
  await allShowTheSame(app, chat, [first, reloaded[0], late[0], offline[0]], "stopped");
}

describe("the example, started by its command", () => {
  const app = new App(browser);
  before(() => app.startByCommand());
  afterEach(() => app.closeDevices());
  after(() => app.stop());

  test("a user logs in, and gets reasoning, a tool call and text", async () => {
    const page = await browser.page(app.servers[0].url);
    await page.fill("[name=user]", "grace");
    await page.press("[name=user]", "Enter");
    await page.getByLabel("Question").fill("Count to 20");
    await page.locator('button:text("Ask"):enabled').waitFor(); // Enter does nothing until the chat has loaded
    await page.getByLabel("Question").press("Enter");
    await page.locator('footer b:text("done")').waitFor();

    assert.deepEqual(await page.locator(".assistant > :not(footer)").allTextContents(), [
      reasoning, toolCall, counted(20),
    ]);
    await checkScreens(page, "ai-chat");
    await checkTabOrder(page);
  });

  test("a long answer reaches all devices", (t) => longAnswer(t, app));

  test("an open device follows the questions, answers and retries of another one", async () => {
    const chat = newChat();
    const devices = [await app.open("ada", chat), await app.open("ada", chat)];
    for (const [i, last] of [5, 1, 30].entries()) {
      await devices[i % 2].ask(`Count to ${last}`);
      await allShowTheSame(app, chat, devices, "done");
    }

    const before = await devices[0].html();
    await devices[1].press("Retry");
    await eventually("the answer is replaced", async () => (await devices[0].html()) !== before);
    await allShowTheSame(app, chat, devices, "done");
    assert.deepEqual(await devices[0].page.locator(".assistant .text").allTextContents(), [5, 1, 30].map(counted));
  });

  test("an answer outlasts a reload at its first instant, and the closing of all tabs", async () => {
    const chat = newChat();
    const device = await app.open("ada", chat);
    const id = await device.ask(endless());
    await device.page.reload();
    const seen = await device.reaches(10);
    await device.page.close();

    const length = async () => (await (await app.call("ada", `/answers/${id}`)).json()).chunks.length;
    const atClose = await length();
    await eventually("the answer grows", async () => (await length()) > atClose + 10);
    const next = await app.open("ada", chat);
    await next.reaches(seen + 10);
    await next.press("Stop");
    await allShowTheSame(app, chat, [next], "stopped");
  });

  test("an answer that ends while a page loads the chat or the chunks is whole", async () => {
    for (const held of ["**/chats/*", "**/answers/*"]) {
      const chat = newChat();
      const [first, second] = [await app.open("ada", chat), await app.open("ada", chat)];
      await first.ask(endless());
      await second.reaches(5);

      await second.page.route(held, async (route) => {
        const response = await route.fetch();
        await first.reaches((await first.reaches(1)) + 10);
        await first.press("Stop");
        await first.ends("stopped");
        await route.fulfill({ response }).catch(() => {}); // the page may have given the request up
      }, { times: 1 });
      await second.page.reload();
      await first.ends("stopped");
      await allShowTheSame(app, chat, [first, second], "stopped");
    }
  });

  test("a page whose load fails catches up", async () => {
    const chat = newChat();
    const device = await app.open("ada", chat);
    await device.ask(endless());
    const seen = await device.reaches(10);

    await device.page.route("**/answers/*", (route) => route.fulfill({ status: 503 }), { times: 2 });
    await device.page.reload();
    await device.reaches(seen + 10);
    await device.press("Stop");
    await allShowTheSame(app, chat, [device], "stopped");
  });

  test("failed, truncated and filtered answers are errors everywhere, and the chat continues", async () => {
    const chat = newChat();
    const devices = [await app.open("ada", chat), await app.open("ada", chat)];
    for (const [word, status, error] of [
      ["fail", "failed", "The model has failed."],
      ["truncate", "truncated", "The answer was cut off, and is incomplete."],
      ["filter", "filtered", "A content filter has ended the answer."],
    ]) {
      await devices[0].ask(`Count to 60, and ${word}`);
      await devices[1].page.reload();
      await allShowTheSame(app, chat, devices, status, [error]);
      assert.equal(await devices[1].text(), counted(60));
    }

    await devices[1].ask("Count to 3");
    await allShowTheSame(app, chat, devices, "done");
  });

  test("a retry that fails shows the old answer and the error, until the next action", async () => {
    const chat = newChat();
    const device = await app.open("ada", chat);
    await device.ask("Count to 3");
    await device.ends("done");
    await device.page.reload(); // so that no load of the chat is pending
    await device.ends("done");

    await device.page.route("**/chats/*", (route) => route.fulfill({ status: 503 }), { times: 1 });
    await device.press("Retry");
    await device.page.locator("[role=alert]").waitFor();
    await device.ends("done");
    assert.match((await device.page.locator("[role=alert]").allTextContents()).join(), /status 503/);

    await device.ask("Count to 4");
    await allShowTheSame(app, chat, [device], "done");
  });

  test("a question stops the running answer, and only one of two at once is stored", async () => {
    const chat = newChat();
    const device = await app.open("ada", chat);
    await device.ask(endless());
    await device.reaches(5);

    const seen = await app.seen(`chat-${chats}`);
    const ask = (id) => app.call("ada", `/chats/chat-${chats}`, { seen, ...message(id, "Count to 7") });
    const responses = await Promise.all([ask("a"), ask("b")]);
    assert.deepEqual(responses.map(({ status }) => status).sort(), [200, 409]);
    await app.modelEnded(endless());
    await allShowTheSame(app, chat, [device], "done");
    assert.deepEqual(await device.page.locator("footer b").allTextContents(), ["stopped", "done"]);
  });

  test("another user can neither read nor stop an answer", async (t) => {
    const chat = newChat();
    const device = await app.open("ada", chat);
    const id = await device.ask(endless());

    assert.equal((await app.call("bob", `/answers/${id}`)).status, 404);
    assert.equal((await app.call("bob", `/answers/${id}/stop`, { seen: `${id} running` })).status, 409);
    assert.equal((await app.call("", `/answers/${id}`)).status, 401);
    assert.deepEqual((await (await app.call("bob", `/chats/chat-${chats}`)).json()).messages, []);

    const { token } = await (await app.call("bob", "/token")).json();
    const options = { transport: WebSocket, getToken: () => token, onError() {} };
    const client = new SkeinClient(device.network.socket, options);
    t.after(() => client.close());
    client.connect();
    for (const topic of [`answer:ada:${id}`, `chat:ada:chat-${chats}`]) {
      const channel = client.join(topic);
      assert.equal((await eventually("the join fails", () => channel.error)).reason, "not allowed for this user");
    }

    await device.reaches((await device.reaches(1)) + 10);
    await device.press("Stop");
    await device.ends("stopped");
  });

  test("the server rejects invalid questions, and stores any text", async () => {
    const valid = message("q", "Count to 1 \0 \ud83d");
    for (const [route, body] of [
      ["/chats/odd", {}],
      ["/chats/odd", { question: { ...valid.question, role: "assistant" } }],
      ["/chats/odd", { question: { ...valid.question, parts: [{ type: "text" }] } }],
      ["/chats/odd", { question: { ...valid.question, role: "system" } }],
      ["/chats/odd", { question: { ...valid.question, parts: [{ type: "tool-sendMail", toolCallId: "c" }] } }],
      ["/chats/odd", { ...valid, seen: undefined }],
      ["/chats/odd", message("", "Count")],
      ["/chats/odd", message("q", " ")],
      ["/chats/a:b", valid],
    ]) {
      const { status } = await app.call("ada", route, { seen: "empty", ...body });
      assert.equal(status, 400, JSON.stringify([route, body]));
    }

    const parts = valid.question.parts.map((part) => ({ ...part, providerMetadata: { provider: { option: 1 } } }));
    assert.equal((await app.ask("odd", { question: { ...valid.question, parts, metadata: {} } })).status, 200);
    const { messages } = await (await app.call("ada", "/chats/odd")).json();
    assert.deepEqual([messages.length, messages[0]], [2, valid.question]);
  });

  test("Ctrl-C stops everything", async () => {
    assert.deepEqual(await app.servers[0].stop("SIGINT"), [0, null]);
    assert.equal(await responds(app.servers[0].url), false);
  });
});

for (const store of ["memory", "redis"]) {
  describe(`a fleet with histories in ${store}`, () => {
    const app = new App(browser);
    before(() => build().then(() => app.startFleet(store)));
    afterEach(() => app.closeDevices());
    after(() => app.stop());

    /** ownerOf returns the router that has a topic's history. Pages ignore the event. */
    async function ownerOf(topic) {
      const { routers } = app.fleet;
      const body = JSON.stringify({ topic, event: "probe", skip_history: true });
      const { owner } = await (await fetch(`http://${routers[0].http}/v1/publish`, { method: "POST", body })).json();
      return routers.find(({ id }) => id === owner);
    }

    test("a long answer outlasts a rolling restart", (t) => longAnswer(t, app, async () => {
      const { routers, presence, edges } = app.fleet;
      for (const member of [...routers, ...presence, ...edges]) await member.restart();
    }));

    test("a long answer outlasts a killed router", async (t) => {
      let router;
      t.after(() => router?.start());
      await longAnswer(t, app, async (id) => {
        router = await ownerOf(`answer:ada:${id}`);
        await router.stop("SIGKILL");
      });
    });

    test("a stop at another server ends the model while no router runs", async () => {
      const chat = newChat();
      const devices = [await app.open("ada", chat), await app.open("ada", chat, app.servers[1])];
      await devices[0].ask(endless());
      await devices[1].reaches(10);

      await Promise.all(app.fleet.routers.map((router) => router.stop("SIGKILL")));
      await devices[1].press("Stop");
      await app.modelEnded(endless());
      await Promise.all(app.fleet.routers.map((router) => router.start()));
      await allShowTheSame(app, chat, devices, "stopped");
    });

    if (store === "memory") backendFailures(app);
  });
}

/** backendFailures adds the tests whose result does not depend on the store of histories. */
function backendFailures(app) {
  const restart = async (program, signal) => {
    await program.stop(signal);
    program.start();
  };

  /** running starts an answer at the first server, and shows it on a page of the second. */
  async function running() {
    const chat = newChat();
    const device = await app.open("ada", chat, app.servers[1]);
    app.servers[1].signal("SIGSTOP"); // otherwise it could claim the answer
    const { id } = await (await app.ask(`chat-${chats}`, message("q", endless()))).json();
    await attemptIs(id, 1);
    app.servers[1].signal("SIGCONT");
    await device.reaches(10);
    return { chat, device, id };
  }

  const attemptIs = (id, attempt) => eventually(`attempt ${attempt} begins`, async () => {
    const current = await app.sql(`SELECT attempt FROM answers WHERE id = '${id}'`).catch(() => 0);
    return current >= attempt || pause(500);
  });

  test("the answer continues after a frozen server, killed servers and a restart of the database", async () => {
    const { chat, device, id } = await running();
    const grows = async () => device.reaches((await device.reaches(1)) + 50);

    app.servers[0].signal("SIGSTOP");
    await attemptIs(id, 2);
    app.servers[0].signal("SIGCONT");
    await app.modelEnded(endless());
    await grows();

    await Promise.all([...app.servers, app.outbox].map((program) => restart(program, "SIGKILL")));
    await attemptIs(id, 3);
    await grows();

    await restart(app.postgres, "SIGINT");
    await grows();

    await device.press("Stop");
    await allShowTheSame(app, chat, [device], "stopped");
    assert.deepEqual(await device.page.locator(".reasoning, code").allTextContents(), [reasoning, toolCall]);
  });

  test("an answer fails after its last attempt", async () => {
    const { chat, device, id } = await running();
    await app.sql(`UPDATE answers SET attempt = 5, lease = now() WHERE id = '${id}'`);
    await allShowTheSame(app, chat, [device], "failed", ["The model has failed."]);
  });

  test("a page loads a batch that was not published", async () => {
    const { chat, device } = await running();
    await app.sql(`CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
      CREATE TRIGGER skip BEFORE INSERT ON skein_outbox FOR EACH ROW EXECUTE FUNCTION skip();
      COMMIT; SELECT pg_sleep(1); DROP FUNCTION skip CASCADE`);
    await device.reaches((await device.reaches(1)) + 100);
    await device.press("Stop");
    await allShowTheSame(app, chat, [device], "stopped");
  });

  test("a stalled database and a stalled outbox do not slow the model", async (t) => {
    const device = await app.open("ada", newChat());
    app.outbox.signal("SIGSTOP");
    t.after(() => app.outbox.signal("SIGCONT"));
    await app.sql(`CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        WHILE NOT EXISTS (SELECT FROM released) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN NEW;
      END $$;
      CREATE TABLE released ();
      CREATE TRIGGER stall BEFORE INSERT ON batches
      FOR EACH ROW WHEN (NEW.chunks::text LIKE '%text-delta%') EXECUTE FUNCTION stall()`); // a tool waits for its call

    const question = "Count to 500 at 1000";
    await device.ask(question);
    assert.match(await app.modelEnded(question), /from 0 to 500$/);
    await app.sql("INSERT INTO released DEFAULT VALUES");
    app.outbox.signal("SIGCONT");
    await device.ends("done");
    assert.equal(await device.text(), counted(500));
  });
}
