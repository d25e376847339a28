// Approves the tools of examples/ai-chat in Chromium, while its servers are deployed. tests/workspace runs it.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Browser, checkScreens, checkTabOrder } from "../lib/browser.mjs";
import { eventually } from "../lib/wait.mjs";
import { App, build, counted, question, responds } from "./ai-chat-app.mjs";

const browser = new Browser();
const app = new App(browser);
before(async () => {
  await Promise.all([browser.startWithoutWindows(), build()]);
  await app.startFleet("memory");
  await app.servers.pop().stop("SIGTERM"); // so that the tests know which server writes
});
afterEach(() => app.closeDevices());
after(() => app.stop().finally(() => browser.stop()));

let chats = 0;
const weather = 'weather({"city":"Oslo"}): {"city":"Oslo","celsius":21}';
const mail = (to, result) => `sendMail({"to":"${to}"}): ${result}`;
const keysOf = (to) => app.lines.flatMap((line) => line.split(`sendMail for ${to} with the key `).slice(1));
const attemptOf = (id) => app.sql(`SELECT attempt FROM answers WHERE id = '${id}'`);

async function waiting(text) {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  const id = await device.ask(text);
  await device.ends("waiting");
  return { chat, device, id };
}

/** restart replaces the server on its port, and returns how the old one has ended. */
async function restart(signal) {
  const [server] = app.servers;
  const exit = await server.stop(signal);
  server.start();
  await eventually("the server responds", () => responds(server.url));
  return exit;
}

test("a request for approval survives a reload and a deployment, and shows on all devices", async () => {
  const { chat, device, id } = await waiting("Mail a@x, and count to 3");
  assert.deepEqual(await restart("SIGTERM"), [0, null]);
  await device.page.reload();
  const other = await app.open("ada", `/?chat=${chat}`);
  for (const each of [device, other]) await each.shows("code", [weather, mail("a@x", "…ApproveReject")]);
  await checkScreens(other.page, "ai-chat-approval");
  await checkTabOrder(other.page);
  assert.deepEqual([keysOf("a@x"), await attemptOf(id)], [[], "1"]);

  await other.press("Approve");
  for (const each of [device, other]) {
    await each.shows("code, .assistant .text, footer b", [weather, mail("a@x", '{"sent":true}'), counted(3), "done"]);
  }
  assert.equal(keysOf("a@x").length, 1);
});

test("each call of a step gets its first decision, and only the approved ones run", async () => {
  const { chat, device, id } = await waiting("Mail b@x and c@x, and count to 3");
  const seen = await app.seen(chat);
  const [first] = (await app.messages(chat))[1].parts.filter(({ state }) => state === "approval-requested");
  const decide = (approved) => app.call("ada", `/answers/${id}/decisions`, {
    seen,
    decision: { type: "tool-approval-response", approvalId: first.approval.id, approved, input: { to: "d@x" } },
  });

  assert.equal((await decide(true)).status, 200);
  assert.deepEqual([(await decide(false)).status, (await decide(true)).status], [409, 200]);
  await device.page.reload();
  await device.shows("code", [weather, mail("b@x", "approved"), mail("c@x", "…ApproveReject")]);

  await device.press("Reject");
  await device.shows("code, footer b", [weather, mail("b@x", '{"sent":true}'), mail("c@x", "rejected"), "done"]);
  assert.equal((await decide(true)).status, 200);
  assert.deepEqual(["b@x", "c@x", "d@x"].map((to) => keysOf(to).length), [1, 0, 0]);
});

test("the server takes no decision that does not belong to an open call", async () => {
  const { chat, id } = await waiting("Mail e@x, and count to 3");
  const [seen, before] = [await app.seen(chat), await app.messages(chat)];
  const [done, open] = before[1].parts.filter(({ toolCallId }) => toolCallId);
  const approval = (approvalId) => ({ type: "tool-approval-response", approvalId, approved: true });
  const output = ({ toolCallId }) => ({ type: "tool-output-available", toolCallId, output: "forged" });

  for (const [user, decision, status] of [
    ["ada", approval("invented"), 409],
    ["ada", output(open), 409],
    ["ada", output(done), 409],
    ["ada", { type: "tool-input-available", toolCallId: open.toolCallId, toolName: "sendMail", input: {} }, 400],
    ["bob", approval(open.approval.id), 409],
  ]) {
    const response = await app.call(user, `/answers/${id}/decisions`, { seen, decision });
    assert.equal(response.status, status, JSON.stringify(decision));
  }
  assert.deepEqual(await app.messages(chat), before);
});

test("a new question ends the wait, and no tool of that step runs", async () => {
  const { device } = await waiting("Mail f@x and g@x, and count to 3");
  await device.write("Approve");
  await device.shows("code", [weather, mail("f@x", "approved"), mail("g@x", "…ApproveReject")]);
  await device.ask("Count to 2");

  await device.shows("code, footer b", [
    weather,
    mail("f@x", "The answer was interrupted. The tool has not run."),
    mail("g@x", "The answer ended without a decision."),
    "stopped",
    weather,
    "done",
  ]);
  assert.deepEqual([keysOf("f@x"), keysOf("g@x")], [[], []]);
});

test("a tool of the browser waits for a page, and one output counts", async () => {
  const chat = `chat-${++chats}`;
  const parts = [{ type: "text", text: "Use my time zone, and count to 3" }];
  await app.ask(chat, { question: { id: "q", role: "user", parts } });
  await eventually("the answer waits", async () => (await app.seen(chat)).includes("waiting"));

  // Both pages run the tool before either output arrives, and they disagree.
  const devices = [await app.open("ada"), await app.open("ada")];
  const held = [];
  for (const [i, device] of devices.entries()) {
    const tools = await device.page.context().newCDPSession(device.page);
    await tools.send("Emulation.setTimezoneOverride", { timezoneId: ["Europe/Oslo", "Asia/Tokyo"][i] });
    await device.page.route("**/decisions?*", (route) => (held[i] = route));
    await device.visit(`/?chat=${chat}`);
  }
  await eventually("both pages respond", () => held[0] && held[1]);
  for (const route of held) await route.fulfill({ response: await route.fetch() });

  for (const device of devices) {
    await device.shows("code, footer b, [role=alert]", [weather, 'timeZone({}): "Europe/Oslo"', "done"]);
  }
});

test("a planned stop finishes the answer and its tool", async () => {
  const { device, id } = await waiting("Mail h@x, and count to 120");
  await device.write("Approve");
  assert.deepEqual(await restart("SIGTERM"), [0, null]);

  assert.equal(await app.sql(`SELECT message->'metadata'->>'status' FROM answers WHERE id = '${id}'`), "done");
  await device.shows(".assistant .text", [counted(120)]);
  assert.deepEqual([keysOf("h@x").length, await attemptOf(id)], [1, "2"]);
});

test("after its grace period, a server hands its answer over at once", async (t) => {
  const [usual] = app.servers;
  const hasty = await app.startServer({ CHAT_GRACE_SECONDS: "1" });
  usual.signal("SIGSTOP");
  t.after(() => usual.signal("SIGCONT"));

  const device = await app.open("ada", `/?chat=chat-${++chats}`, hasty);
  const id = await device.ask("Count to 100000 at 50");
  const seen = await device.reaches(10);
  assert.deepEqual(await hasty.stop("SIGTERM"), [0, null]);
  assert.equal(await app.sql(`SELECT lease FROM answers WHERE id = '${id}'`), "-infinity");

  usual.signal("SIGCONT");
  await device.reaches(seen + 300);
  await app.call("ada", `/answers/${id}/stop`, { seen: `${id} running` });
  await device.ends("stopped");
});

test("a tool whose process is killed starts again with the same key", async () => {
  const { device } = await waiting("Mail i@x, and count to 3");
  await app.sql(`CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      WHILE NOT EXISTS (SELECT FROM released) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN NEW;
    END $$;
    CREATE TABLE released ();
    CREATE TRIGGER hold BEFORE INSERT ON batches
    FOR EACH ROW WHEN (NEW.chunks::text LIKE '%"sent"%') EXECUTE FUNCTION hold()`);

  await device.write("Approve");
  await eventually("the tool starts", () => keysOf("i@x").length > 0 || pause(50));
  await restart("SIGKILL");
  await app.sql("INSERT INTO released DEFAULT VALUES");

  await device.shows("code, footer b", [weather, mail("i@x", '{"sent":true}'), "done"]);
  const [first, ...later] = keysOf("i@x");
  assert.deepEqual(later, [first]);
});

test("after a failed question, a page still follows the answer that was waiting", async () => {
  const { device } = await waiting("Mail j@x, and count to 100000");
  const failPosts = (route) => (route.request().method() === "POST" ? route.abort() : route.fallback());
  await device.page.route("**/chats/*", failPosts);
  await device.page.fill("input", "Count to 3");
  await device.press("Ask");
  await device.page.locator("[role=alert]").waitFor();

  await device.write("Approve");
  await device.ends("running");
  await device.page.route("**/chats/*", (route) => route.abort()); // so that only the stream has the text
  await device.reaches((await device.reaches(1)) + 50);
  await device.write("Stop");
});

test("a tool of the browser that throws sets the error, and the page stays usable", async () => {
  const device = await app.open("ada", `/?chat=chat-${++chats}`);
  await device.page.evaluate(() => {
    const { DateTimeFormat } = Intl;
    Intl.DateTimeFormat = () => {
      Intl.DateTimeFormat = DateTimeFormat;
      throw new Error("No time zone");
    };
  });
  await device.ask("Use my time zone, and count to 3");
  await device.shows("footer b, [role=alert]", ["waiting", "No time zone"]);

  await device.press("Send again");
  await device.shows("footer b, [role=alert]", ["done"]);
});

test("an output that is refused because of another login is an error, and can be sent again", async () => {
  const device = await app.open("ada", `/?chat=chat-${++chats}`);
  const asBob = async (route) => {
    const response = await route.fetch({ headers: { ...route.request().headers(), cookie: "chat_user=bob" } });
    await route.fulfill({ response });
  };
  await device.page.route("**/decisions?*", asBob, { times: 1 });
  await device.ask("Use my time zone, and count to 3");
  await device.shows("footer b, [role=alert]", ["waiting", "Another user has logged in. Switch back in another tab."]);

  await device.press("Send again");
  await device.shows("footer b, [role=alert]", ["done"]);
});

test("an output whose request is lost is sent again without the user", async () => {
  const device = await app.open("ada", `/?chat=chat-${++chats}`);
  await device.page.route("**/decisions?*", (route) => route.abort(), { times: 2 });
  await device.ask("Use my time zone, and count to 3");
  await device.shows("footer b, [role=alert]", ["done"]);
});

test("an output that does not fit its schema is refused, and the call keeps waiting", async () => {
  const chat = `chat-${++chats}`;
  const { id } = await (await app.ask(chat, question("q", "Use my time zone, and count to 3"))).json();
  await eventually("the answer waits", async () => (await app.seen(chat)).includes("waiting"));
  const [seen, { toolCallId }] = [await app.seen(chat), (await app.messages(chat))[1].parts.at(-1)];
  const send = (output) => {
    const decision = { type: "tool-output-available", toolCallId, output };
    return app.call("ada", `/answers/${id}/decisions`, { seen, decision });
  };

  const refusal = await send({ not: "a string" });
  assert.equal(refusal.status, 400);
  assert.match(await refusal.text(), /^The output of timeZone is invalid/);
  assert.equal((await send("Europe/Oslo")).status, 200);
});

test("the page without React follows an answer through its wait", async () => {
  const { device, id } = await waiting("Mail k@x, and count to 3");
  const plain = await app.open("ada", `/plain.html?answer=${id}`);
  await plain.ends("waiting");

  await device.press("Approve");
  await plain.shows(".text, footer b", [counted(3), "done"]);
});

test("a server without a database names the variable, in one line for each attempt", async () => {
  const { length } = app.lines;
  const server = await app.startServer({ SKEIN_DATABASE: undefined, PGHOST: "/nonexistent" });
  const complaints = () => app.lines.slice(length).filter((line) => /ENOENT|^ +at /.test(line));
  await eventually("it tries twice", () => complaints().length >= 2 || pause(200));
  await server.stop("SIGTERM");
  for (const line of complaints()) assert.match(line, /^cannot look for answers .*SKEIN_DATABASE is not set/);
});

test("a claim that hangs does not keep the server from later answers", async (t) => {
  await app.sql(`CREATE SEQUENCE claims;
    CREATE FUNCTION hang() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      IF nextval('claims') = 1 THEN PERFORM pg_sleep(3600); END IF; RETURN NULL;
    END $$;
    CREATE TRIGGER hang BEFORE UPDATE OF attempt ON answers EXECUTE FUNCTION hang()`);
  const sleepers = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
  t.after(() => app.sql(`SELECT pg_cancel_backend(pid) ${sleepers}`));
  await eventually("a claim hangs", () => app.sql(`SELECT pid ${sleepers}`));

  // As in Next.js, no request tells this process about the question.
  const asked = JSON.stringify(question("q", "Count to 3").question);
  await app.sql(`INSERT INTO answers (owner, chat, question_id, question) VALUES ('ada', 'late', 'q', '${asked}')`);
  await eventually("the answer ends", async () => (await app.seen("late")).includes("done") || pause(200));
});
