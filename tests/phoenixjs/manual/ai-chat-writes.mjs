// Writes to examples/ai-chat from stale pages, old tabs and bad networks, in Chromium. tests/workspace runs it.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { build as bundle } from "esbuild";
import { Browser } from "../lib/browser.mjs";
import { App, build, counted, example, photo, photoRule, question, stale } from "./ai-chat-app.mjs";

const releasedRows = readFileSync(new URL("../../workspace/testdata/ai-chat-0.13.0.sql", import.meta.url), "utf8");

const browser = new Browser();
const app = new App(browser);
before(async () => {
  await Promise.all([browser.startWithoutWindows(), build()]);
  await app.startFleet("memory", releasedRows);
});
afterEach(() => app.closeDevices());
after(() => app.stop().finally(() => browser.stop()));

let chats = 0;
const questionsOf = async (chat) => (await app.messages(chat)).filter(({ role }) => role === "user");

/** staleLaptop returns a phone, and a laptop that has seen the first question and then learns nothing by itself. */
async function staleLaptop(first = "First: count to 3", status = "done") {
  const chat = `chat-${++chats}`;
  const [phone, laptop] = [await app.open("ada", `/?chat=${chat}`), await app.open("ada", `/?chat=${chat}`)];
  await phone.ask(first);
  await Promise.all([phone.ends(status), laptop.ends(status)]);

  await laptop.sleep();
  return { chat, phone, laptop };
}

/** failQuestions lets no question of a device reach the server while `act` runs. */
async function failQuestions({ page }, act) {
  await page.route("**/chats/*", (route) => (route.request().method() === "POST" ? route.abort() : route.fallback()));
  await act();
  await page.unroute("**/chats/*");
}

test("a stale retry deletes nothing, and its page catches up", async () => {
  const { chat, phone, laptop } = await staleLaptop();
  await phone.ask("Second: count to 4");
  await phone.shows("footer b", ["done", "done"]);

  assert.equal((await laptop.write("Retry")).status(), 409);
  await laptop.shows(".assistant .text", [counted(3), counted(4)]);
  await laptop.shows("[role=alert]", [stale]);
  assert.equal((await questionsOf(chat)).length, 2);
});

test("a stale question keeps its text and its photo, also if the answer was only regenerated", async () => {
  const { chat, phone, laptop } = await staleLaptop();
  await phone.write("Retry");
  await phone.ends("done");

  await laptop.page.setInputFiles("[type=file]", photo());
  await laptop.shows(".photo", ["cat.gif"]);
  await laptop.page.fill("input", "Second: count to 4");
  assert.equal((await laptop.write("Ask")).status(), 409);
  await laptop.page.locator(`a[href$="${(await app.messages(chat))[1].id}"]`).waitFor();
  await laptop.shows("[role=alert]", [stale]);
  assert.equal(await laptop.page.inputValue("input"), "Second: count to 4");

  await laptop.press("Show the chat");
  assert.equal((await laptop.write("Ask")).status(), 200);
  await phone.shows("li.user", ["First: count to 3", "Second: count to 4"]);
  await phone.showsPhoto();
  assert.equal(await laptop.page.inputValue("input"), "");
});

test("a stale edit is refused, and replaces the later messages once the user has agreed", async () => {
  const { phone, laptop } = await staleLaptop();
  await phone.ask("Second: count to 4");
  await phone.shows("footer b", ["done", "done"]);

  await laptop.page.getByLabel("Edit").click();
  await laptop.page.fill("input", "Edited: count to 2");
  assert.equal((await laptop.write("Ask")).status(), 409);
  await laptop.shows("li.user", ["First: count to 3", "Second: count to 4"]);

  await laptop.press("Show the chat");
  await laptop.page.getByLabel("Delete 1 later question too").check();
  assert.equal((await laptop.write("Ask")).status(), 200);
  await phone.shows("li.user, .assistant .text", ["Edited: count to 2", counted(2)]);
});

test("a stale stop leaves alone an answer that its page has never shown", async () => {
  const { chat, phone, laptop } = await staleLaptop("Count to 3, and wait", "running");
  await phone.write("Stop");
  await phone.ends("stopped");
  const id = await phone.ask("Count to 4, and wait");

  assert.equal((await laptop.write("Stop")).status(), 409);
  await laptop.shows("footer b", ["stopped", "running"]);
  assert.equal(await app.seen(chat), `${id} running`);

  await laptop.press("Show the chat");
  assert.equal((await laptop.write("Stop")).status(), 200);
  await laptop.ends("stopped");
  const repeated = await app.call("ada", `/answers/${id}/stop`, { seen: `${id} running` });
  assert.equal(repeated.status, 200);
});

test("a question is stored once if its response is lost, or its request is repeated", async () => {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  const faults = [(route) => route.abort(), (route) => route.continue()];

  for (const [i, fault] of faults.entries()) {
    await device.page.route("**/chats/*", async (route) => {
      if (route.request().method() !== "POST") return route.fallback();
      await route.fetch();
      await fault(route);
    });
    await device.page.fill("input", `Question ${i}: count to 3`);
    await device.press("Ask");

    await device.shows("footer b", Array(i + 1).fill("done"));
    assert.deepEqual([await device.page.inputValue("input"), await device.texts("[role=alert]")], ["", []]);
    assert.equal((await questionsOf(chat)).length, i + 1);
  }
});

test("Retry after a failed question sends that question, and keeps the last answer", async () => {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  const first = await device.ask("First: count to 3");
  await device.ends("done");

  await failQuestions(device, async () => {
    await device.page.fill("input", "Second: count to 4");
    await device.press("Ask");
    await device.page.locator("[role=alert]").waitFor();
  });
  await device.write("Retry");
  await device.shows("li.user, footer b, [role=alert]", ["First: count to 3", "done", "Second: count to 4", "done"]);
  assert.deepEqual([(await app.messages(chat))[1].id, await device.page.inputValue("input")], [first, ""]);
});

test("Retry does not repeat a failed edit once the chat has further messages", async () => {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  await device.ask("First: count to 3");
  await device.ends("done");

  await failQuestions(device, async () => {
    await device.page.getByLabel("Edit").click();
    await device.page.fill("input", "Edited: count to 2");
    await device.press("Ask");
    await device.page.locator("[role=alert]").waitFor();
  });
  await app.ask(chat, question("other", "Second: count to 4"));
  await device.shows("footer b", ["done", "done"]);

  await device.press("Show the chat");
  assert.equal((await device.write("Retry")).status(), 200);
  assert.deepEqual((await questionsOf(chat)).map(({ parts }) => parts[0].text.split(":")[0]), ["First", "Second"]);
});

test("the hook repeats a failed question like useChat, and needs no sendMessage after an approval", async () => {
  const device = await app.openHook("hook");
  await device.shows("p", ["ready"]);

  await failQuestions(device, () => device.page.evaluate("chat.sendMessage({ text: 'Mail a@x, and count to 3' })"));
  await device.shows("p", ["error"]);
  await device.page.evaluate("chat.regenerate()");
  await device.shows("p", ["ready question waiting"]);

  await device.page.evaluate(`
    chat.addToolApprovalResponse({ id: chat.messages[1].parts.at(-1).approval.id, approved: true });
    chat.sendMessage()`);
  await device.shows("p", ["ready question done"]);
});

test("a page says so while a slow question hides a change, and shows the change when the question fails", async () => {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  let post;
  const holdPost = (route) => (route.request().method() === "POST" ? (post = route) : route.fallback());
  await device.page.route("**/chats/*", holdPost);
  await device.page.fill("input", "Mine: count to 3");
  await device.press("Ask");

  await app.ask(chat, question("other", "Other: count to 3"));
  await device.shows("[role=status], li.user", ["still sending", "Mine: count to 3"]);
  await device.page.route("**/chats/*", () => {}); // no further load helps
  await post.abort();
  await device.shows("li.user", ["Other: count to 3"]);
});

test("a tab keeps its question while its user is logged out, or another one is logged in", async () => {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  const logIn = (value) => device.page.context().addCookies([{ name: "chat_user", value, url: app.servers[0].url }]);
  await device.page.fill("input", "Private: count to 3");
  await device.page.locator('button:text("Ask"):enabled').waitFor();

  for (const [user, status, error] of [
    ["bob", 409, "Another user has logged in. Switch back in another tab."],
    ["", 401, "You are logged out. Log in again in another tab."],
  ]) {
    await logIn(user);
    assert.equal((await device.write("Ask")).status(), status);
    await device.shows("[role=alert], li", [error]);
  }
  assert.equal(await app.sql(`SELECT count(*) FROM answers WHERE chat = '${chat}'`), "0");

  await logIn("ada");
  await device.write("Ask");
  await device.shows("li.user, footer b", ["Private: count to 3", "done"]);
});

test("a page of 0.13.0 can read, and is told to reload when it writes", async () => {
  const headers = { cookie: "chat_user=ada", "content-type": "application/json" };
  const url = `${app.servers[0].url}/chats/chat-${++chats}`;
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(question("q", "Count to 3")) });

  assert.equal(response.status, 409);
  assert.equal(await response.text(), "This page is out of date. Copy your text, and reload it.");
  assert.deepEqual((await (await fetch(url, { headers })).json()).messages, []);
});

test("the rows of 0.13.0 open whole, and their chat continues", async () => {
  const device = await app.open("ada", "/?chat=old");
  await device.shows("footer b", ["done", "failed", "stopped", "done"]);
  await device.shows("li.user", ["Count to 3", "Count to 2, and fail", "Count to 9", "Count to 8 at 2"]);
  assert.equal((await device.texts(".assistant .text")).join(""), counted(3) + counted(2) + counted(8));
  await device.showsPhoto();

  await device.ask("Count to 1");
  await device.shows("footer b", ["done", "failed", "stopped", "done", "done"]);
});

test("a retry asks the stored question, even one of 0.13.0 with a file that is no photo", async () => {
  const file = { type: "file", mediaType: "text/plain", url: "data:text/plain;base64,SGk=" };
  const asked = question("q", "Count to 3", file).question;
  await app.sql(`INSERT INTO answers (owner, chat, question_id, question)
    VALUES ('ada', 'file', 'q', '${JSON.stringify(asked)}')`);
  const device = await app.open("ada", "/?chat=file");
  await device.ends("done");

  const response = await device.write("Retry");
  assert.equal(response.status(), 200);
  const { id } = await response.json();
  await device.page.locator(`a[href$="${id}"]`).waitFor();
  await device.ends("done");
  assert.deepEqual(await questionsOf("file"), [asked]);
  for (const retry of ["unknown", id]) assert.equal((await app.ask("file", { retry })).status, 409);
});

test("a page takes no question until it has loaded its chat", async () => {
  const chat = `chat-${++chats}`;
  await app.ask(chat, question("q", "First: count to 3, and wait"));
  const device = await app.open("ada");
  const { promise: released, resolve: release } = Promise.withResolvers();
  await device.page.route("**/chats/*", (route) => released.then(() => route.fallback()));
  await device.visit(`/?chat=${chat}`);

  await device.page.fill("input", "Second: count to 4");
  await device.page.press("input", "Enter");
  await device.shows("li, button:enabled", ["Log out"]);

  release();
  await device.write("Stop");
  assert.equal((await device.write("Ask")).status(), 200);
  await device.shows("footer b, [role=alert]", ["stopped", "done"]);
});

test("an app's own login can have any id without a colon, and a name", async () => {
  const contents = readFileSync(`${example}/server/login.ts`, "utf8")
    .replace(/^ {2}return .*\{ id: getCookie.*/m, 'return { id: context.req.header("id"), name: "Ada L." };');
  const outfile = `${example}/dist/own-login.js`;
  const stdin = { contents, loader: "ts", resolveDir: `${example}/server` };
  await bundle({ stdin, bundle: true, packages: "external", platform: "node", format: "esm", outfile });
  const { login } = await import(outfile);
  login.onError((error, context) => context.text(error.message, 500));
  const session = (id) => login.request("/session", { headers: { id } });

  const { user, name } = await (await session("ada-1@example.com")).json();
  assert.deepEqual([user, name], ["ada-1@example.com", "Ada L."]);
  assert.match(await (await session("ada:1")).text(), /has a colon/);
});

test("the style sheet leaves the rest of an app alone, and outlasts a reset of borders", async () => {
  const { page } = await app.open("ada");
  const content = "<h1>A</h1><p>B</p><form><input><button>C</button></form><ol></ol><code></code><footer></footer>";
  await page.setContent(`<style>@layer base { * { border: 0 solid } }</style>
    <main>${content}</main><div class="chat" style="position: fixed">${content}</div>`);
  const styles = () => page.locator("html, body, main, main *").evaluateAll((all) => all.map((element) => {
    const style = getComputedStyle(element);
    return [...style].map((name) => `${name}: ${style.getPropertyValue(name)}`);
  }));

  const before = await styles();
  await page.addStyleTag({ path: `${example}/public/style.css` });
  assert.deepEqual(await styles(), before);
  const borders = (all) => all.map((element) => getComputedStyle(element).borderTopWidth);
  assert.deepEqual(await page.locator(".chat input, .chat button").evaluateAll(borders), ["1px", "1px"]);
});

test("a photo has a limit, stays private, and is not loaded with the chat", async () => {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  for (const file of [photo(5_000_001), { ...photo(), mimeType: "image/svg+xml" }]) {
    await device.page.setInputFiles("[type=file]", file);
    await device.shows("[role=alert], .photo", [photoRule]);
  }

  await device.page.setInputFiles("[type=file]", photo(5_000_000));
  await device.shows("[role=alert], .photo", ["cat.gif"]);
  await device.ask("Count to 3");
  await device.ends("done");
  assert.equal((await device.write("Retry")).status(), 200);
  await device.ends("done");

  const [{ parts: [stored] }] = await app.messages(chat);
  assert.deepEqual(Buffer.from(await (await app.call("ada", stored.url)).arrayBuffer()), photo(5_000_000).buffer);
  assert.equal((await app.call("bob", stored.url)).status, 404);
  assert.equal((await app.call("bob", "/chats/x", { seen: "empty", ...question("q", "Count", stored) })).status, 400);
});

test("the server refuses other URLs, other types and larger photos", async () => {
  const dataURL = (type, size) => `data:${type};base64,${Buffer.alloc(size).toString("base64")}`;
  for (const [url, status] of [
    [`${app.servers[0].url}/style.css`, 400],
    [dataURL("text/html", 10), 400],
    [dataURL("image/png", 10), 400],
    [dataURL("image/png", 5_000_001), 413],
    [dataURL("image/png", 7_000_000), 413],
  ]) {
    const response = await app.ask("files", question("q", "Count", { type: "file", mediaType: "image/png", url }));
    assert.equal(response.status, status);
    assert.ok((await response.text()).endsWith(photoRule));
  }
  assert.deepEqual(await app.messages("files"), []);
});

test("a replaced answer does not return while the chat is loaded slowly", async () => {
  const device = await app.open("ada", `/?chat=chat-${++chats}`);
  const old = await device.ask("Count to 3");
  await device.ends("done");

  await device.page.route("**/chats/*", (route) => route.request().method() === "GET" || route.fallback());
  const { id } = await (await device.write("Retry")).json();
  await device.page.locator(`a[href$="${id}"]`).waitFor();
  await device.ends("done");
  assert.ok(!(await device.html()).includes(old));
});

test("without the outbox reader, a finished answer appears", async (t) => {
  app.outbox.signal("SIGSTOP");
  t.after(() => app.outbox.signal("SIGCONT"));

  const device = await app.open("ada", `/?chat=chat-${++chats}`);
  await device.ask("Count to 200");
  await device.shows(".assistant .text, footer b", [counted(200), "done"]);
  await device.page.locator('button:text("Ask"):enabled').waitFor();
});
