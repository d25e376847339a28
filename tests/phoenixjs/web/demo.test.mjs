// The demo page in a browser.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { Browser } from "../lib/browser.mjs";
import { Client, versions } from "../lib/client.mjs";
import { Fleet, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({ config: `namespaces: [{topics: "room:*", join: open, push: relay, history: {size: 1000}}, {topics: "presence:*", join: open, push: relay, presence: {key: params.user_id, meta: [meta.*]}}]` });
const browser = new Browser();
before(async () => {
  await fleet.start();
  await browser.start();
});
afterEach(() => browser.closeTabs());
after(async () => {
  await browser.stop();
  await fleet.stop();
});

const open = (edge, room, options) => browser.tab(`${fleet.edges[edge].url}/#${room}`, options);

test("two tabs on two edges chat", async () => {
  const [alice, bob] = [await open(0, "chat"), await open(1, "chat")];
  await eventually("each page shows its edge", async () => (await alice.text("#edge")) === "edge-a" && (await bob.text("#edge")) === "edge-b");
  await eventually("both pages list two users", async () => (await alice.text("#people-count")) === "2" && (await bob.text("#people-count")) === "2");
  await alice.say("hello from edge-a");
  await bob.hears("hello from edge-a");
  await bob.say("and hello from edge-b");
  await alice.hears("and hello from edge-b");
  await alice.page.locator(".own .note", { hasText: "delivered in" }).waitFor();
  assert.deepEqual(await alice.texts(), await bob.texts());
  assert.deepEqual([...browser.hosts].sort(), fleet.edges.map(({ url }) => new URL(url).host).sort(), "the page must not use other hosts");
});

test("the page names the edge of its socket, although another one responds to its requests", async (t) => {
  const hosts = fleet.edges.map(({ url }) => new URL(url).host);
  let socketAt = 0;
  const balancer = await new Proxy(({ headers }) => [hosts[headers.upgrade ? socketAt : 1 - socketAt]], { webSockets: true }).start();
  t.after(() => balancer.stop());
  const [alice, bob] = [await browser.tab(`${balancer.url}/#balanced`), await open(1, "balanced")];
  const shows = (edge) => eventually(`both pages have the tab on ${edge}`, async () => {
    const name = await alice.page.inputValue("#name");
    const listed = await bob.page.locator("#people li").nth(1).getAttribute("title");
    const drawn = await alice.page.locator("#map .edge.own .edge-label").textContent();
    return listed === `${name}, on ${edge}` && drawn === edge && (await alice.text("#edge")) === edge;
  });
  await shows("edge-a");
  socketAt = 1;
  await fleet.edges[0].restart();
  await shows("edge-b");
  browser.complaints.length = 0; // about the requests that the restart has failed
});

test("an edge without the demo keeps its name to itself", async (t) => {
  const edge = await fleet.addEdge("--demo=false");
  t.after(() => fleet.edges.pop().stop());
  for (const [{ socket }, name] of [[edge, ""], [fleet.edges[0], "edge-a"]]) {
    const client = new Client(versions["1.8.16"], socket);
    t.after(() => client.close());
    assert.deepEqual(await (await client.join("room:name")).push("skein:edge", {}), { edge: name });
  }
});

test("the page names the edge of a message only if there are several", async () => {
  const [alice, bob] = [await open(0, "edges"), await open(0, "edges")];
  await eventually("the sender knows its edge", async () => (await bob.text("#edge")) === "edge-a");
  await bob.say("hello");
  await alice.hears("hello");
  const origin = alice.page.getByText("sent from edge-a");
  assert.ok(await origin.isHidden());
  await open(1, "edges");
  await origin.waitFor();
});

test("the page links the dashboard only if its port has one", async () => {
  const { page } = await open(0, "link");
  const link = page.getByRole("link", { name: "Dashboard" });
  await page.locator("#edge", { hasText: "edge-a" }).waitFor();
  assert.ok(await link.isHidden());
  await page.route("**/demo.json", (route) => route.fulfill({ json: { edge: "dev-edge", dashboard: true } }));
  await page.reload();
  assert.equal(await link.getAttribute("href"), "/dashboard/");
});

test("the other page shows names, typing and reactions", async () => {
  const [alice, bob] = [await open(0, "signs"), await open(1, "signs")];
  await alice.page.fill("#name", "Ada Weaver");
  await alice.page.press("#name", "Tab");
  await bob.page.locator("#people .name", { hasText: "Ada Weaver" }).waitFor();
  await alice.page.locator("#text").pressSequentially("hm");
  await bob.page.locator("#typing", { hasText: "Ada Weaver is typing" }).waitFor();
  await alice.say("react to this");
  await bob.hears("react to this");
  await bob.page.locator(".message").hover();
  await bob.page.locator('.palette button[aria-label="React with 🎉"]').click();
  for (const tab of [alice, bob]) await tab.page.locator(".chip", { hasText: "🎉 1" }).waitFor();
});

test("backends see the users, and each sender has its own name", async () => {
  const alice = await open(0, "names");
  const name = await alice.page.inputValue("#name");
  const list = ["presence", "presence:names", "-o", "json", "--router", fleet.routers[0].grpc, "--presence", fleet.presence[0].grpc];
  await eventually("presence lists the user", async () => (await run("skein", list).catch(String)).includes(name));
  for (const sender of [{ from: "Ada" }, { from: "Bob" }, { name: "Cy" }]) await fleet.publish("room:names", "message", { ...sender, text: "hello" });
  await eventually("three messages", async () => (await alice.texts()).length === 3);
  assert.deepEqual(await alice.page.locator(".message:not(.grouped) .who b").allTextContents(), ["Ada", "Bob", "Cy"]);
});

test("messages are shown as text, not as HTML", async () => {
  const [alice, bob] = [await open(0, "text"), await open(1, "text")];
  const evil = `<img src=x onerror="alert(1)"><script>alert(2)</script> & "quotes"`;
  await alice.page.fill("#name", "<b>Eve</b>");
  await alice.page.press("#name", "Tab");
  await alice.say(evil);
  await bob.hears(evil);
  assert.deepEqual(await bob.texts(), [evil]);
  assert.equal(await bob.page.locator(".message img, .message script, #people b").count(), 0);
  assert.deepEqual(browser.complaints, []);
});

test("the page shows the protocol frames", async () => {
  const alice = await open(0, "wire");
  await alice.say("watch this");
  for (const [kind, event] of [["join", "phx_join"], ["push", "message"], ["broadcast", "message"], ["reply", "message"], ["heartbeat", "heartbeat"]]) {
    await alice.page.locator(`.frame.${kind}`, { hasText: event }).first().waitFor();
  }
  await alice.page.locator(".frame.push.out", { hasText: "message" }).first().locator("summary").click();
  await alice.page.locator("details[open] pre", { hasText: '"watch this"' }).waitFor();
  await alice.page.click("#probe");
  await alice.page.locator("#trip-summary", { hasText: "median" }).waitFor();
  await alice.picture("wire");
  await alice.page.setViewportSize({ width: 1280, height: 500 });
  assert.equal(await alice.page.evaluate(() => document.documentElement.scrollHeight), 500, "the frames make the page taller than its window");
});

test("a reload keeps the name and the messages", async () => {
  const [alice, bob] = [await open(0, "reload"), await open(1, "reload")];
  await alice.say("before");
  await bob.hears("before");
  const name = await alice.page.inputValue("#name");
  await alice.page.reload();
  await alice.page.waitForSelector('#status[data-state="open"]');
  assert.equal(await alice.page.inputValue("#name"), name);
  await alice.hears("before");
  await bob.page.locator(`#people li[title="${name}, on edge-a"]`).waitFor(); // both can draw the same name
  await bob.say("after");
  await alice.hears("after");
});

test("the URL selects the room", async () => {
  const [alice, bob] = [await open(0, "lobby"), await open(1, "loom")];
  await alice.say("in the lobby");
  await alice.hears("in the lobby");
  await alice.page.click('#rooms a[href="#loom"]');
  await eventually("the room changed", async () => (await alice.text("#room-name")) === "loom");
  await alice.say("in the loom");
  await bob.hears("in the loom");
  assert.deepEqual(await bob.texts(), ["in the loom"]);
  await alice.page.goBack();
  await alice.hears("in the lobby");
});

test("the page fits the screen of a phone", async () => {
  const phone = await open(0, "phone", { viewport: { width: 320, height: 640 }, hasTouch: true, isMobile: true });
  await phone.say("a rather long message, which needs several lines on a screen as narrow as that of a phone");
  await phone.hears("a rather long message");
  const { x, width } = await phone.page.locator("#people .badge").boundingBox();
  assert.ok(x + width <= 320, "the online users are out of sight");
  for (const view of ["mesh", "chat"]) {
    await phone.page.click(`#views button[data-view="${view}"]`);
    const overflow = await phone.page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    assert.ok(overflow <= 0, `${view} is ${overflow} px too wide`);
    await phone.picture(`phone-${view}`);
  }
});

test("when an edge restarts, its tabs reconnect", async () => {
  const [alice, bob] = [await open(0, "restart"), await open(1, "restart")];
  await alice.say("one");
  await bob.hears("one");
  const quiet = browser.complaints.length;
  await fleet.edges[0].stop();
  await alice.page.waitForSelector('#status[data-state="lost"]');
  await fleet.edges[0].start();
  await alice.page.waitForSelector('#status[data-state="open"]');
  await eventually("the notice is hidden", () => alice.page.locator("#notice").isHidden());
  await alice.say("two");
  await bob.hears("two");
  await bob.say("three");
  await alice.hears("three");
  await fleet.edges[1].restart("SIGKILL");
  await bob.page.waitForSelector('#status[data-state="open"]');
  await alice.say("four");
  await bob.hears("four");
  assert.deepEqual(await bob.texts(), ["one", "two", "three", "four"]);
  assert.equal(await bob.page.locator(".divider").count(), 0, "no message is missing");
  // Chromium logs every failed connection in the console. There must be no other messages.
  assert.deepEqual(browser.complaints.slice(quiet).filter((text) => !/WebSocket|ERR_CONNECTION/.test(text)), []);
});

test("the page shows what it missed", async () => {
  const [alice, bob] = [await open(0, "missed"), await open(1, "missed")];
  await bob.say("one");
  await alice.hears("one");
  await fleet.edges[0].stop();
  for (const text of ["two", "three"]) await bob.say(text);
  await eventually("both are delivered", async () => (await bob.page.locator(".own .note", { hasText: "delivered in" }).count()) === 3);
  await fleet.edges[0].start();
  await alice.page.locator(".divider", { hasText: "2 missed messages recovered" }).waitFor();
  assert.deepEqual(await alice.texts(), ["one", "two", "three"]);
  await alice.picture("missed");

  // The same after the user was in another room.
  await alice.page.click('#rooms a[href="#loom"]');
  await eventually("the room changed", async () => (await alice.text("#room-name")) === "loom");
  await bob.say("four");
  await alice.page.goBack();
  await alice.page.locator(".divider", { hasText: "1 missed message recovered" }).waitFor();
  assert.deepEqual(await alice.texts(), ["one", "two", "three", "four"]);
});

test("a message that was not delivered stays so after a reload, until it is sent again", async () => {
  const [alice, bob] = [await open(0, "undelivered"), await open(1, "undelivered")];
  const notes = () => alice.page.locator(".own .note").allTextContents();
  await alice.say("arrives");
  await bob.hears("arrives");
  await alice.page.getByText("delivered in").waitFor();
  await fleet.edges[0].stop();
  await alice.say("fails");
  await alice.page.getByText("not delivered").waitFor();
  await alice.say("is still on its way");
  await alice.page.goto("about:blank");
  await fleet.edges[0].start();
  await alice.page.goBack();
  await alice.page.waitForSelector('#status[data-state="open"]');
  assert.deepEqual(await notes(), ["delivered", "not delivered · try again", "not confirmed · try again"]);
  assert.deepEqual(await bob.texts(), ["arrives"]);

  await alice.page.getByRole("button", { name: "try again" }).first().click();
  await bob.hears("fails");
  await alice.page.getByText("delivered in").waitFor();
  await alice.page.reload();
  await alice.hears("fails");
  assert.deepEqual(await notes(), ["delivered", "delivered", "not confirmed · try again"]);
});

test("the skip link focuses the message field, and stays in the room", async () => {
  const { page } = await open(0, "skip");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await page.locator("#text:focus").waitFor();
  assert.equal(new URL(page.url()).hash, "#skip");
});

test("the page says that the server has ended its channel, and can join again", async () => {
  const alice = await open(0, "ended");
  await alice.say("before");
  await alice.page.getByText("delivered in").waitFor();
  await run("skein", ["kick", "--topic", "room:ended", "--all-users", "--router", fleet.routers[0].grpc]);
  await alice.page.getByText("The server has removed you from this room.").waitFor();
  assert.equal(await alice.text("#state"), "not in the room");
  await alice.say("after");
  assert.equal(await alice.page.locator(".own .note").last().textContent(), "not delivered · try again");
  await alice.picture("ended");

  const bob = await open(1, "ended");
  await bob.say("ready");
  await bob.page.getByText("delivered").waitFor();
  await alice.page.getByRole("button", { name: "try again" }).click();
  await bob.hears("after");
  await alice.hears("ready");
  assert.equal(await alice.text("#state"), "connected");
});

const lists = (tab, count) => tab.page.locator(`#people-count:text-is("${count}")`).waitFor();

test("a page without a connection does not claim to know who is in the room", async () => {
  const [alice] = [await open(0, "down"), await open(1, "down")];
  await lists(alice, 2);
  await fleet.edges[0].stop();
  await alice.page.waitForSelector('#status[data-state="lost"]');
  const shown = [await alice.text("#people-count"), await alice.text("#people")];
  await fleet.edges[0].start();

  assert.deepEqual(shown, ["?", "not known"]);
  await lists(alice, 2);
});

test("the page says that the server has ended its list of people, and can join it again", async () => {
  const tabs = [await open(0, "unlisted"), await open(1, "unlisted")];
  for (const { page } of tabs) await page.locator("#people .where", { hasText: "edge-" }).nth(1).waitFor();
  await run("skein", ["kick", "--topic", "presence:unlisted", "--all-users", "--router", fleet.routers[0].grpc]);
  for (const tab of tabs) {
    await eventually("the list changes", async () => (await tab.text("#people-count")) !== "2");
    await tab.page.getByText("The server has removed you from the list of people.").waitFor();
    assert.equal(await tab.text("#people-count"), "?");
  }
  await tabs[0].picture("unlisted");
  await tabs[0].say("the chat continues");
  await tabs[1].hears("the chat continues");

  for (const { page } of tabs) await page.getByRole("button", { name: "Join it again" }).click();
  for (const tab of tabs) await lists(tab, 2);
});

test("the page shows that messages are lost", async () => {
  const [alice, bob] = [await open(0, "lost"), await open(1, "lost")];
  await bob.say("one");
  await alice.hears("one");
  await fleet.edges[0].stop();
  // More than the history keeps.
  const sender = new Client(versions["1.8.16"], fleet.edges[1].socket);
  const member = await sender.join("room:lost");
  await Promise.all(Array.from({ length: 1001 }, (_, id) => member.push("probe", { id })));
  await fleet.edges[0].start();
  await alice.page.locator(".divider", { hasText: "messages may be missing here" }).waitFor();
  await bob.say("two");
  await alice.hears("two");
  sender.close();
});

test("an empty room shows that messages are lost, also after a reload", async () => {
  const [alice, bob] = [await open(0, "quiet"), await open(1, "quiet")];
  await bob.page.locator("#edge", { hasText: "edge-b" }).waitFor();
  await bob.page.click('#rooms a[href="#loom"]');
  await alice.say("for nobody");
  await alice.page.getByText("delivered").waitFor();
  await Promise.all(fleet.routers.map((router) => router.stop("SIGKILL")));
  await Promise.all(fleet.routers.map((router) => router.start()));

  await bob.page.goBack();
  const gap = bob.page.locator(".divider", { hasText: "messages may be missing here" });
  await gap.waitFor();
  await bob.page.reload();
  await gap.waitFor();
  assert.ok(await bob.page.getByText("No messages yet").isHidden());
});
