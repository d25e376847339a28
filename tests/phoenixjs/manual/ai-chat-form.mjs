// The form, the photos and the login of examples/ai-chat, in Chromium. tests/workspace runs it.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { build as bundle } from "esbuild";
import { Browser, checkScreens } from "../lib/browser.mjs";
import { eventually } from "../lib/wait.mjs";
import { App, Device, example, photo, photoRule, question } from "./ai-chat-app.mjs";

const browser = new Browser();
const app = new App(browser);
before(() => Promise.all([browser.startWithoutWindows(), app.startByCommand()]));
afterEach(() => app.closeDevices());
after(() => app.stop().finally(() => browser.stop()));

let chats = 0;
const textFile = { name: "notes.png", mimeType: "image/png", buffer: Buffer.from("These are notes.") };

async function openChat() {
  const chat = `chat-${++chats}`;
  const device = await app.open("ada", `/?chat=${chat}`);
  await device.page.locator('button:text("Ask"):enabled').waitFor();
  return { chat, device, page: device.page };
}

test("a text file named .png is refused, and the question does not leave without the user's consent", async () => {
  const { chat, device, page } = await openChat();
  await page.setInputFiles("[type=file]", textFile);
  await device.shows("[role=alert], .photo", [photoRule]);

  await page.fill("input", "Count to 1");
  await page.press("input", "Enter");
  await device.shows("li, [role=alert], form > button:enabled", [photoRule]);

  await device.press("Go without it");
  await device.write("Ask");
  assert.deepEqual((await app.messages(chat))[0].parts, [{ type: "text", text: "Count to 1" }]);
});

test("a question waits while its photo is read", async () => {
  const { device, page } = await openChat();
  await page.evaluate(() => {
    const decode = createImageBitmap;
    window.createImageBitmap = (file) => new Promise((resolve) => (window.finish = () => resolve(decode(file))));
  });
  await page.fill("input", "Count to 1");
  await page.setInputFiles("[type=file]", photo());
  await device.shows("form > button:enabled", []);

  await page.evaluate("finish()");
  await device.write("Ask");
  await device.showsPhoto();
});

test("the server takes a photo's type from its bytes", async () => {
  const { page } = await app.open("ada");
  const types = ["image/jpeg", "image/png", "image/webp"];
  const urls = await page.evaluate((all) => all.map((type) => document.createElement("canvas").toDataURL(type)), types);
  const mediaType = "image/gif";
  const files = urls.map((url) => ({ type: "file", mediaType, url: url.replace(/image\/\w+/, mediaType) }));

  assert.equal((await app.ask("types", question("q", "Count to 1", ...files))).status, 200);
  assert.deepEqual((await app.messages("types"))[0].parts.slice(0, -1).map((part) => part.mediaType), types);
});

test("a stored file that is no photo does not reach the model", async () => {
  const outfile = `${example}/dist/photos.js`;
  const database = { name: "database", setup(bundler) {
    const row = `{ type: "image/png", bytes: Buffer.from("These are notes.") }`;
    const contents = `export const pool = { query: async () => ({ rows: [${row}] }) };`;
    bundler.onLoad({ filter: /database\.ts$/ }, () => ({ contents }));
  } };
  const options = { bundle: true, packages: "external", platform: "node", format: "esm", plugins: [database] };
  await bundle({ ...options, entryPoints: [`${example}/server/photos.ts`], outfile });

  const { inlinePhotos } = await import(outfile);
  const file = { type: "file", mediaType: "image/png", url: `/photos/${"0".repeat(64)}` };
  const { parts } = await inlinePhotos("ada", question("q", "Count", file).question);
  assert.deepEqual(parts.map(({ type }) => type), ["text", "text"]);
});

test("a question comes into view, and says that it is being sent until the server responds", async () => {
  const { device, page } = await openChat();
  await device.ask("Count to 2000 at 9000");
  await device.ends("done");
  const scrollTop = () => page.locator(".scroller").evaluate((scroller) => scroller.scrollTop);
  await page.locator("li.user").evaluate((item) => item.scrollIntoView());
  assert.notEqual(await scrollTop(), 0);

  const { promise: released, resolve: release } = Promise.withResolvers();
  await page.route("**/chats/*", (route) => released.then(() => route.fallback()));
  await page.fill("input", "Count to 1");
  await device.press("Ask");
  await device.shows("li:last-child, output", ["Count to 1", "Sending…"]);
  assert.equal(await scrollTop(), 0);

  release();
  await device.shows("footer b, output", ["done", "done"]);
});

test("Edit and Cancel move the keyboard's focus to the question", async () => {
  const { device, page } = await openChat();
  await device.ask("Count to 1");
  await device.ends("done");

  for (const name of ["Edit", "Cancel"]) {
    await page.getByRole("button", { name, disabled: false }).press("Enter");
    await page.locator('[aria-label="Question"]:focus').waitFor();
  }
});

test("a long file name fits into a phone's page", async () => {
  const { device, page } = await openChat();
  const name = `${"holiday".repeat(30)}.gif`;
  await page.setInputFiles("[type=file]", { ...photo(), name });
  await device.shows(".photo", [name]);
  await checkScreens(page, "ai-chat-file-name");
});

test("the login returns to the chat that was asked for, and to no other site", async () => {
  const { url } = app.servers[0];
  const page = await browser.page(`${url}/?chat=holiday`);
  await page.fill("[name=user]", "grace");
  await page.press("[name=user]", "Enter");
  await page.getByText("Chat of grace").waitFor();
  assert.equal(page.url(), `${url}/?chat=holiday`);

  for (const next of ["//other.invalid", "/\\other.invalid", "/\t/other.invalid", "https://other.invalid", ""]) {
    const query = new URLSearchParams({ user: "grace", next });
    const response = await fetch(`${url}/login?${query}`, { redirect: "manual" });
    assert.equal(response.headers.get("location"), "/", next);
  }
});

/** followEverywhere starts an endless answer, and shows it in two more tabs of a browser, and on another device. */
async function followEverywhere() {
  const { url } = app.servers[0];
  const address = `/?chat=chat-${++chats}`;
  const first = new Device(await browser.page(`${url}/login?${new URLSearchParams({ user: "ada", next: address })}`));
  const id = await first.ask("Count to 100000 at 20");

  const tabs = [];
  const closes = [];
  for (const path of [address, `/plain.html?answer=${id}`]) {
    const page = await first.page.context().newPage();
    const connected = page.waitForEvent("websocket");
    await page.goto(url + path);
    const socket = await connected;
    closes.push(() => socket.isClosed());
    tabs.push(new Device(page));
  }
  const phone = await app.open("ada", address);
  await Promise.all([...tabs, phone].map((each) => each.reaches(1)));

  /** check expects that only the other device still receives the answer. */
  async function check() {
    await phone.reaches((await phone.reaches(1)) + 20);
    await eventually("the sockets of the tabs close", () => closes.every((isClosed) => isClosed()));
    const texts = () => Promise.all(tabs.map((tab) => tab.text()));
    await tabs[1].page.getByRole("status").getByText(/logged out|another user/).waitFor();
    const before = await texts();

    await phone.reaches((await phone.reaches(1)) + 40);
    assert.deepEqual(await texts(), before);
    await phone.write("Stop");
  }
  return { first, check };
}

test("a logout stops the answer in the browser's other tabs, and its cookies are worthless at once", async () => {
  const { first, check } = await followEverywhere();
  const cookie = (await first.page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join("; ");
  await first.press("Log out");
  await first.page.locator("[name=user]").waitFor();

  // A tab can ask for its next token before the response to the logout has reached the browser.
  assert.equal((await fetch(`${app.servers[0].url}/token`, { headers: { cookie } })).status, 401);
  await check();
});

test("a login as another user stops the answer in the browser's other tabs", async () => {
  const { first, check } = await followEverywhere();
  await first.visit("/login?user=bob");
  await check();
});

test("a tab that learns of another user from a request closes its socket", async () => {
  const device = await app.open("ada");
  const connected = device.page.waitForEvent("websocket");
  await device.visit(`/?chat=chat-${++chats}`);
  const socket = await connected;
  await device.page.locator('button:text("Ask"):enabled').waitFor();

  await device.page.context().addCookies([{ name: "chat_user", value: "bob", url: app.servers[0].url }]);
  await device.page.fill("input", "Count to 1");
  assert.equal((await device.write("Ask")).status(), 409);
  await eventually("the socket closes", () => socket.isClosed());
});
