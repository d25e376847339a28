// Edits and second presses in examples/ai-chat while its page catches up, in Chromium. tests/workspace runs it.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { Browser, checkScreens } from "../lib/browser.mjs";
import { eventually } from "../lib/wait.mjs";
import { App, question, stale } from "./ai-chat-app.mjs";

const browser = new Browser();
const app = new App(browser);
before(() => Promise.all([browser.startWithoutWindows(), app.startByCommand()]));
afterEach(() => app.closeDevices());
after(() => app.stop().finally(() => browser.stop()));

let chats = 0;
let questions = 0;
const long = "Count to 2000 at 9000";

/** askElsewhere asks like another device, and waits until the answer has a status. */
async function askElsewhere(chat, text, status = "done", id = `q${++questions}`) {
  assert.equal((await app.ask(chat, question(id, text))).status, 200);
  await eventually(`the answer is ${status}`, async () => (await app.seen(chat)).includes(status));
}

async function openChat(...texts) {
  const chat = `chat-${++chats}`;
  for (const text of texts) await askElsewhere(chat, text);
  const device = await app.open("ada", `/?chat=${chat}`);
  await device.page.locator('button:text("Ask"):enabled').waitFor(); // an empty chat looks the same before its load
  await device.shows("li.user", texts);
  return { chat, device, page: device.page };
}

const scrollUp = (page) => page.locator("li.user").first().evaluate((item) => item.scrollIntoView());

/** isInView tells whether a part of an element is inside the list's frame. */
const isInView = (locator) => locator.evaluate((element) => {
  const [inner, outer] = [element, element.closest(".scroller")].map((each) => each.getBoundingClientRect());
  return inner.top < outer.bottom && inner.bottom > outer.top;
});

/** countWrites returns an object that counts the POSTs of a page from now on. */
function countWrites(page) {
  const writes = { count: 0 };
  page.on("request", (request) => (writes.count += Number(request.method() === "POST")));
  return writes;
}

test("an edit is refused if its page has caught up below the view since it began", async () => {
  const { chat, device, page } = await openChat(long);
  await device.setOnline(false);
  for (const text of ["Second: count to 3", "Third: count to 3"]) await askElsewhere(chat, text);
  const stored = await app.messages(chat);

  await page.getByLabel("Edit").click();
  await page.fill("input", "Edited: count to 2");
  await device.setOnline(true);
  await device.shows("footer b", ["done", "done", "done"]);
  assert.equal((await device.write("Ask")).status(), 409);
  await device.shows("[role=alert]", [stale]);
  assert.deepEqual(await app.messages(chat), stored);

  await device.press("Show the chat");
  assert.ok(await isInView(page.locator("li.user").last()));
  await page.getByLabel("Delete 2 later questions too").check();
  assert.equal((await device.write("Ask")).status(), 200);
  await device.shows("li.user, footer b, [role=alert]", ["Edited: count to 2", "done"]);
});

test("an edit of an old question needs one more click, which covers only the questions that it counts", async () => {
  const { chat, device, page } = await openChat("First: count to 1", "Second: count to 1");
  const writes = countWrites(page);
  await page.getByLabel("Edit").first().click();
  await page.keyboard.press("Enter");
  await askElsewhere(chat, "Third: count to 1");
  await device.shows("footer b", ["done", "done", "done"]);
  assert.equal(writes.count, 0);

  await page.getByLabel("Delete 1 later question too").check();
  assert.equal((await device.write("Ask")).status(), 409);
  await device.shows("[role=alert]", [stale]);
  await checkScreens(page, "ai-chat-refused-edit");

  await page.getByLabel("Delete 1 later question too").check();
  await device.press("Show the chat");
  assert.equal(await page.getByLabel("Delete 2 later questions too").isChecked(), false);
});

test("an edit is refused if its answer was replaced, or its question removed, since it began", async () => {
  const { chat, device, page } = await openChat("First: count to 1", "Second: count to 1");
  const [first, , second] = await app.messages(chat);
  await page.getByLabel("Edit").last().click();
  await askElsewhere(chat, "Other: count to 1", "done", second.id);
  await device.shows("li.user, footer b", ["First: count to 1", "done", "Other: count to 1", "done"]);
  assert.equal((await device.write("Ask")).status(), 409);

  await device.press("Show the chat");
  const answers = (await app.messages(chat)).filter(({ role }) => role === "assistant");
  const removes = answers.map(({ id, parts }) => `${id} done ${parts.length}`);
  assert.equal((await app.ask(chat, { retry: first.id, removes })).status, 200);
  await device.shows("li.user, footer b", ["First: count to 1", "done"]);
  assert.equal((await device.write("Ask")).status(), 409);

  await device.press("Show the chat");
  assert.equal((await device.write("Ask")).status(), 200);
  await device.shows("li.user", ["First: count to 1", "Second: count to 1"]);
});

test("an edit does not remove an earlier answer that its page still shows as waiting", async () => {
  const { chat, device, page } = await openChat();
  await device.ask("Mail a@x");
  await device.ends("waiting");
  await page.reload(); // so that no load of the chat is pending
  await device.ends("waiting");

  await page.route("**/chats/*", (route) => (route.request().method() === "GET" ? route.abort() : route.fallback()));
  await device.ask("Count to 1");
  await device.shows("footer b", ["waiting", "done"]);
  await page.getByLabel("Edit").first().click();
  await page.getByLabel("Delete 1 later question too").check();
  assert.equal((await device.write("Ask")).status(), 409);
  assert.equal((await app.messages(chat)).length, 4);
});

test("Retry is not in view while the answer that it replaces is not", async () => {
  const { chat, device, page } = await openChat(long);
  await scrollUp(page);
  await askElsewhere(chat, "Second: count to 3");
  await device.shows("footer b", ["done", "done"]);

  await device.shows("li:last-child button, button:text('Retry')", ["Retry"]);
  assert.equal(await isInView(page.getByText("Retry")), false);
});

// The second press comes when the page has caught up, which is the worst moment.
for (const [label, text, status] of [
  ["Retry", "Count to 3", "done"],
  ["Stop", "Count to 3, and wait", "running"],
  ["Approve", "Mail a@x", "waiting"],
]) {
  for (const failure of ["a refusal", "a lost request"]) {
    test(`after ${failure}, a second press of ${label} leaves the new answer alone`, async () => {
      const { chat, device, page } = await openChat();
      await device.ask(text);
      await device.ends(status);
      await device.sleep();
      await askElsewhere(chat, text, status);
      const seen = await app.seen(chat);
      if (failure === "a lost request") await page.route("**/*?user=*", (route) => route.abort(), { times: 1 });

      const writes = countWrites(page);
      const { x, y, width, height } = await page.getByText(label, { exact: true }).boundingBox();
      await page.mouse.click(x + width / 2, y + height / 2);
      await device.shows("li.user", [text, text]);
      await page.mouse.click(x + width / 2, y + height / 2);
      await page.getByText(label, { exact: true }).click({ force: true });

      await device.press("Show the chat");
      assert.deepEqual([writes.count, await app.seen(chat)], [1, seen]);
      assert.equal((await device.write(label)).status(), 200);
    });
  }
}

test("after a refusal, a second Enter does not send the edit", async () => {
  const { chat, device, page } = await openChat("First: count to 1");
  await device.sleep();
  await askElsewhere(chat, "Second: count to 1");
  const writes = countWrites(page);

  await page.getByLabel("Edit").click();
  await page.keyboard.press("Enter");
  await device.shows("footer b, [role=alert]", ["done", "done", stale]);
  await page.keyboard.press("Enter");

  await device.press("Show the chat");
  assert.deepEqual([writes.count, (await app.messages(chat)).length], [1, 4]);
});

test("the hook protects a page whose own buttons know neither isStale nor removes", async () => {
  const chat = `chat-${++chats}`;
  await askElsewhere(chat, "First: count to 1");
  const device = await app.openHook(chat);
  const run = (script) => device.page.evaluate(script);
  await device.shows("p", ["ready question done"]);
  await device.sleep();
  await askElsewhere(chat, "Second: count to 1");
  const stored = await app.messages(chat);

  for (let press = 0; press < 3; press++) {
    await run("chat.regenerate()");
    await device.shows("p", ["error question done question done"]);
  }
  await run("chat.clearError()");
  await device.shows("p", ["ready question done question done"]);

  await run("chat.sendMessage({ text: 'Edited', messageId: chat.messages[0].id })");
  await device.shows("p", ["error question done question done"]);
  assert.match(await run("chat.error.message"), /has no `removes`/);
  assert.deepEqual(await app.messages(chat), stored);

  await run("chat.sendMessage({ text: 'Edited: count to 1', messageId: chat.messages[2].id })");
  assert.equal((await app.messages(chat))[2].parts[0].text, "Edited: count to 1");
});

test("the error of a lost race hides no failure of the model, and ends with the next answer", async () => {
  const { chat, device, page } = await openChat();
  const id = await device.ask("Mail a@x, count to 1, and fail");
  await device.ends("waiting");

  const approvalId = (await app.messages(chat))[1].parts.at(-1).approval.id;
  const decision = { type: "tool-approval-response", approvalId, approved: false };
  await page.route("**/decisions?*", async (route) => {
    await app.call("ada", `/answers/${id}/decisions`, { seen: await app.seen(chat), decision });
    await route.fallback();
  });
  assert.equal((await device.write("Approve")).status(), 409);
  await device.shows("[role=alert]", [`${stale} The model has failed.`]);

  await askElsewhere(chat, "Count to 1, and fail", "failed");
  await device.shows("footer b, [role=alert]", ["failed", "failed", "The model has failed."]);
  await askElsewhere(chat, "Count to 1");
  await device.shows("footer b, [role=alert]", ["failed", "failed", "done"]);
  assert.equal((await device.write("Retry")).status(), 200);
});

/** tapTwice presses a button twice. In between, it checks that no control has moved to any point of that button. */
async function tapTwice(page, label) {
  const button = page.getByRole("button", { name: label });
  const box = await button.boundingBox();
  await page.mouse.click(box.x + box.width / 2, box.y + box.height / 2);
  await button.waitFor({ state: "detached" });

  const controls = await page.evaluate(({ x, y, width, height }) => {
    const found = new Set();
    for (let left = x; left < x + width; left += 4) {
      for (let top = y; top < y + height; top += 4) {
        const control = document.elementFromPoint(left, top).closest("a, button, input, label");
        if (control) found.add(control.outerHTML);
      }
    }
    return [...found];
  }, box);
  assert.deepEqual(controls, []);
  await page.mouse.click(box.x + box.width / 2, box.y + box.height / 2);
}

test("on a phone, a double tap on Show the chat or Cancel presses nothing else", async () => {
  const { chat, device, page } = await openChat();
  await page.setViewportSize({ width: 430, height: 800 });
  await device.sleep();
  await askElsewhere(chat, "Mail a@x", "waiting");
  const seen = await app.seen(chat);
  await page.fill("input", "Count to 1");
  assert.equal((await device.write("Ask")).status(), 409);
  await device.ends("waiting");

  const writes = countWrites(page);
  await tapTwice(page, "Show the chat");
  await page.fill("input", "");
  await page.getByLabel("Edit").click();
  await tapTwice(page, "Cancel");
  assert.deepEqual([writes.count, await app.seen(chat), await device.texts("[role=alert]")], [0, seen, []]);
});

test("the second half of a double click does nothing, whichever button has moved under it", async () => {
  const { device, page } = await openChat();
  await device.ask("Mail a@x");
  await device.ends("waiting");

  await page.getByLabel("Edit").click();
  await page.getByText("Approve").hover();
  const writes = countWrites(page);
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });

  const response = await device.write("Stop");
  assert.deepEqual([writes.count, response.status()], [1, 200]);
});

test("Retry after a failed edit writes the last answer again, and the edit stays in the form", async () => {
  const texts = ["First: count to 1", "Second: count to 1"];
  const { chat, device, page } = await openChat(...texts);
  await device.setOnline(false);
  await page.getByLabel("Edit").first().click();
  await page.fill("input", "Edited: count to 2");
  await page.getByLabel("Delete 1 later question too").check();
  await device.press("Ask");
  await page.locator("[role=alert]").waitFor();
  await device.setOnline(true);

  const { id } = await (await device.write("Retry")).json();
  const stored = await app.messages(chat);
  assert.deepEqual(stored.filter(({ role }) => role === "user").map(({ parts }) => parts[0].text), texts);
  assert.equal(stored.at(-1).id, id);
  await device.shows("footer b", ["done", "done"]);
  assert.equal(await page.inputValue("input"), "Edited: count to 2");
});

for (const label of ["Ask", "Retry", "Stop"]) {
  test(`${label} is refused if its page has missed an approval`, async () => {
    const { chat, device, page } = await openChat();
    await device.ask("Mail a@x and b@x, and count to 1");
    await device.ends("waiting");
    await device.sleep();
    const other = await app.open("ada", `/?chat=${chat}`);
    await other.write("Approve");

    await page.fill("input", "Count to 2");
    assert.equal((await device.write(label)).status(), 409);
    await device.shows("[role=alert]", [stale]);

    await page.locator("code", { hasText: "approved" }).waitFor();
    await device.press("Show the chat");
    assert.equal((await device.write(label)).status(), 200);
  });
}

test("Stop is refused if the answer runs again after an approval that its page has missed", async () => {
  const chat = `chat-${++chats}`;
  const { id } = await (await app.ask(chat, question("q", "Mail a@x, count to 1, and wait"))).json();
  const other = await app.open("ada", `/?chat=${chat}`);
  await other.write("Approve");

  assert.equal((await app.call("ada", `/answers/${id}/stop`, { seen: `${id} running` })).status, 409);
  await other.ends("running");
  assert.equal((await other.write("Stop")).status(), 200);
});

test("a page that has missed an approval can decide about the other call, and both mails are sent", async () => {
  const { chat, device, page } = await openChat();
  await device.ask("Mail a@x and b@x, and count to 1");
  await device.ends("waiting");
  await device.sleep();
  const other = await app.open("ada", `/?chat=${chat}`);
  await other.write("Approve");

  await page.getByText("Approve").last().click();
  await other.ends("done");
  assert.equal(await other.page.locator("code", { hasText: '{"sent":true}' }).count(), 2);
});
