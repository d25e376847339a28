// The dashboard's page with invented fleets. dashboard.test.mjs uses real processes.

import assert from "node:assert/strict";
import { after, afterEach, before, beforeEach, test } from "node:test";
import { Browser, checkScreens, checkTabOrder } from "../lib/browser.mjs";
import { FakeDashboard } from "./dashboard-fake.mjs";
import * as scenes from "./dashboard-scenes.mjs";
import { eventually } from "../lib/wait.mjs";

let fake;
const browser = new Browser();
before(() => browser.startWithoutWindows());
beforeEach(async () => (fake = await new FakeDashboard().start()));
afterEach(async () => {
  await browser.closeTabs();
  await fake.stop();
});
after(() => browser.stop());

const drain = { title: "Drain edge e2?", text: "10,012 clients leave e2.", rows: [["Clients", "Each client reconnects once."]], command: "skein drain e2", allowed: true, scope: "admin", button: "Drain e2" };

// The time of these pages is frozen, because they would report old data after 3 s.
async function open(scene) {
  fake.replies.fleet = scene;
  const page = await browser.page(fake.url, { frozen: true });
  await page.locator(".edges tbody tr").first().waitFor();
  return page;
}

const headline = (page, text) => page.locator("h1", { hasText: text }).waitFor();

for (const [name, title] of [["healthy", "All is well"], ["incident", "Edge e2 delivers"], ["filling", "Edge e5 joined"], ["paused", "Rebalancing is paused"], ["rollout", "from blue to green"], ["large", "Load balancers ignore"], ["empty", "No edge has reported"]]) {
  test(`the page fits all screens: ${name}`, async () => {
    const page = await open(scenes[name]());
    await headline(page, title);
    await checkScreens(page, `example-${name}`);
    assert.deepEqual(browser.complaints, []);
  });
}

for (const [id, wraps] of [["edge-eu-1", false], ["skein-edge-7c9d8f6b54-x2kqp", true]]) {
  test(`on a phone, only a long id wraps: ${id}`, async () => {
    const page = await open(JSON.parse(JSON.stringify(scenes.filling()), (_, value) => (value === "e1" ? id : value)));
    await checkScreens(page, `example-${id}`);
    await page.setViewportSize({ width: 390, height: 844 });
    const height = async (edge) => (await page.locator(`.edges [data-process="${edge}"]`).boundingBox()).height;
    assert.equal((await height(id)) > (await height("e3")), wraps);
  });
}

// brokenWords returns the words that begin on one line and end on another. A line may end at a hyphen or a colon.
function brokenWords() {
  const broken = [];
  const texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    for (const { 0: word, index } of texts.currentNode.data.matchAll(/\w+/g)) {
      const range = new Range();
      range.setStart(texts.currentNode, index);
      range.setEnd(texts.currentNode, index + word.length);
      if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(word);
    }
  }
  return broken;
}

for (const name of ["3f9c2a7b41de", "shop-edge-green-1", "productionedge01"]) {
  test(`on a phone, no name breaks in the middle of a word: ${name}`, async () => {
    const named = (data) => JSON.parse(JSON.stringify(data).replace(/\b([er])1\b/g, (_, role) => (role === "e" ? name : `r${name}`)));
    const scene = named(scenes.strained());
    for (const edge of scene.overview.edges) edge.group = "green";
    const page = await open(scene);

    const check = async (where) => {
      await checkScreens(page, `names-${where}-${name}`);
      await page.setViewportSize({ width: 390, height: 844 });
      assert.deepEqual(await page.evaluate(brokenWords), [], where);
    };
    await check("fleet");

    fake.replies["topic:garden"] = {};
    fake.replies.describe = named(scenes.garden("ada_lovelace"));
    await page.goto(`${fake.url}#/topic/garden`);
    await page.getByText("ada_lovelace").first().waitFor();
    await check("topic");
  });
}

test("the areas of the edges have different colours in both themes", async () => {
  const page = await open(scenes.healthy());
  for (const colorScheme of ["light", "dark"]) {
    await page.emulateMedia({ colorScheme });
    const fills = await page.locator(".plane.clients .band").evaluateAll((bands) => bands.map((band) => {
      const canvas = document.createElement("canvas").getContext("2d");
      canvas.fillStyle = getComputedStyle(band).fill;
      canvas.fillRect(0, 0, 1, 1);
      return [...canvas.getImageData(0, 0, 1, 1).data];
    }));
    assert.equal(fills.length, 4);
    for (const [i, fill] of fills.slice(1).entries()) {
      const distance = Math.hypot(...fill.map((value, channel) => value - fills[i][channel]));
      assert.ok(distance > 35, `${colorScheme}: ${fill} is too close to its neighbour ${fills[i]}`);
    }
  }
});

test("the page tells a saturated handler from a broken one, and shows names as text", async () => {
  const page = await open(scenes.strained());
  assert.deepEqual(await page.locator(".handlers td > b").allTextContents(), ["broken", "saturated", "keeps up"]);
  const saturated = page.locator(".handlers tbody tr", { hasText: "saturated" });
  assert.deepEqual(await saturated.locator(".number").allTextContents(), ["120", "61 ms", "2", "6 of 6", "120/s", "412for 3.4 s218 refused"]);
  assert.deepEqual(await page.locator(".handlers .use > :nth-child(-n+2)").allTextContents(), ["room:*", "41", "new sockets", "79"]);
  assert.equal(await page.locator("table", { hasText: "match:*" }).count(), 1);
  assert.equal(await page.locator(".handlers tr", { hasText: "old:*" }).count(), 1, "a namespace whose handler no router reports");
  assert.equal(await saturated.locator("bdi").first().textContent(), "<b>acme</b>\\u202e");
  await checkScreens(page, "example-strained");
  assert.deepEqual(browser.complaints, []);
});

// shownAt returns the clients that the legend shows for an age in seconds, and whether the chart has an area there.
async function shownAt(page, age) {
  const { x, y, width } = await page.getByRole("slider").boundingBox();
  const left = width * (1 - age / 180);
  await page.mouse.move(x + left, y + 5);
  const filled = await page.locator(".plane.clients .band").evaluate((band, at) => band.isPointInFill(new DOMPoint(at, 80)), left);
  return [await page.locator(".key.clients b").textContent(), filled];
}

test("the chart of clients tells missing samples from disconnects", async () => {
  const within = (age, from, to) => age >= from && age <= to;
  const page = await open(scenes.small({
    sampled: (age) => !within(age, 10, 13) && !within(age, 130, 150),
    clients: (age) => (within(age, 50, 52) || age === 69 ? 0 : within(age, 30, 34) || within(age, 70, 74) || within(age, 90, 110) ? "NaN" : 6),
  }));
  for (const [what, age, expected] of [
    ["skipped seconds", 12, ["6", true]],
    ["missed reports of the edge", 32, ["6", true]],
    ["all clients disconnect", 51, ["0", false]],
    ["the edge restarts", 72, ["0", false]],
    ["the edge is down", 100, ["0", false]],
    ["no samples for a long time", 140, ["–", false]],
  ]) assert.deepEqual(await shownAt(page, age), expected, what);
  assert.deepEqual(await page.locator(".plane.clients .no-data + text").allTextContents(), ["no data"]);
  await checkScreens(page, "example-gaps");
});

test("empty charts leave the first screen to the fleet, and appear with their first value", async () => {
  const scene = scenes.small({});
  const page = await open(scene);
  await page.setViewportSize({ width: 390, height: 800 });
  const absent = "no connects or disconnects, no rejected sockets, no rejected joins, no deliveries to clients.";
  await page.getByText(`No events, ${absent}`).waitFor();
  const { y, height } = await page.locator(".edges").boundingBox();
  assert.ok(y + height < 800, `the table of edges ends at ${y + height} px`);
  const event = scenes.next(scene);
  event.changed.latest.rejectedSockets = [{ reason: "origin", rates: [3] }];
  fake.send("fleet", "overview", event);
  await page.locator(".key.sockets", { hasText: "wrong origin 3" }).waitFor();
  assert.ok(await page.locator(".plot.sockets").isVisible());
  assert.ok(await page.locator(".plot.rejections").isHidden());
});

test("the chart of messages tells no messages from unknown rates", async () => {
  const shown = async (rates) => {
    const scene = scenes.small({});
    Object.assign(scene.timeline.recent, rates);
    const page = await open(scene);
    return [await page.locator(".key.messages li").allTextContents(), await page.getByText("no messages,").count()];
  };
  assert.deepEqual(await shown({ published: [10], delivered: [3000] }), [["delivered to clients 3,000", "published 10"], 0]);
  assert.deepEqual(await shown({ published: [0], delivered: [0] }), [[], 1]);
  assert.deepEqual(await shown({ delivered: [3000] }), [["delivered to clients 3,000", "published –"], 0]);
  assert.deepEqual(await shown({}), [[], 0]);
});

test("the data of a young fleet fills the charts in every range", async () => {
  const page = await open(scenes.small({ seconds: 25 }));
  for (const name of ["60 min", "10 min", "3 min"]) {
    await page.getByRole("button", { name }).click();
    assert.match(await page.locator("#charts-title").textContent(), /^Since \d\d:\d\d$/);
    const { width } = await page.getByRole("slider").boundingBox();
    assert.ok(await page.locator(".plane.clients .band").evaluate((band) => band.getBBox().width) > width - 2, name);
  }
});

// Even a phone must have labels that begin as in shown.
for (const { name, events, shown } of [
  {
    name: "more events than labels",
    events: [
      [172, "drain", "Drain of EDGE-WEST-MAIN-WWW0 started"],
      [140, "left", "EDGE-WEST-MAIN-WWW0 left the fleet after a long drain of all of its clients"],
      [105, "plan", "Rebalancing started"],
      [75, "plan", "10,014 clients moved to e3"],
      [45, "version", "Routers run 0.1.1"],
      [20, "vanished", "Router router-3 vanished"],
      [8, "problem", "Edge edge-b delivers messages 0.7 s late: 1 % of them need at least this time"],
    ],
    shown: ["Edge edge-b delivers messages", "Router router-3 vanished"],
  },
  {
    name: "a problem before another event",
    events: [[130, "vanished", "Router r3 vanished"], [60, "plan", "10,014 clients moved to e3"]],
    shown: ["Router r3 vanished", "10,014 clients moved to e3"],
  },
  {
    name: "a rebalance and a crash",
    events: [
      [60, "drain", "Edge e1 accepts clients again"],
      [45, "plan", "Rebalancing started: e1 is 151 below its target"],
      [20, "plan", "Rebalancing ended: 151 clients moved"],
      [5, "vanished", "Router r3 vanished"],
    ],
    shown: ["Edge e1 accepts", "Rebalancing started", "Rebalancing ended", "Router r3 vanished"],
  },
  { name: "a long name in the middle", events: [[90, "vanished", "Edge edge-7d9f8c6b5-x2x4q vanished"]], shown: ["Edge edge-7d9f8c6b5-x2x4q vanished"] },
]) {
  test(`each label of an event is joined to its own sign, and covers nothing: ${name}`, async () => {
    const page = await open(scenes.eventful(events));
    const plane = page.locator(".plane.events");
    for (const width of [320, 390, 700, 1024, 1440]) {
      await page.setViewportSize({ width, height: 900 });
      await eventually("the charts have the new width", () => plane.evaluate((svg) => svg.viewBox.baseVal.width === svg.parentElement.clientWidth));
      const { right, labels } = await plane.evaluate((svg) => {
        const signs = [...svg.querySelectorAll(".sign")];
        const describe = (text) => {
          const { x, y, width: length } = text.getBBox();
          const sign = signs.find(({ textContent }) => textContent.startsWith(text.textContent.replace("…", ""), "00:00:00 ".length));
          const stem = text.previousElementSibling.getPointAtLength(0).x;
          return { text: text.textContent, y, from: x, to: x + length, stem, sign: sign.transform.baseVal.getItem(0).matrix.e };
        };
        return { right: svg.viewBox.baseVal.width, labels: [...svg.querySelectorAll("text")].map(describe) };
      });
      for (const start of shown) assert.ok(labels.some(({ text }) => text.startsWith(start)), `${width} px: no label "${start}"`);
      for (const label of labels) {
        const what = `${width} px: "${label.text}"`;
        const covers = (from, to) => from <= label.to + 2 && to >= label.from - 2;
        assert.ok(Math.abs(label.stem - label.sign) < 1 && covers(label.stem, label.stem), `${what} is not joined to its sign`);
        assert.ok(label.from > -2 && label.to < right + 2, `${what} leaves the chart`);
        const collides = (other) => (other.y === label.y ? covers(other.from, other.to) : other.y < label.y && covers(other.stem, other.stem));
        assert.deepEqual(labels.filter((other) => other !== label && collides(other)), [], what);
      }
    }
  });
}

test("the label of an event shortens a long name, and not what happened", async () => {
  const pod = "production-skein-edge-7d9c6b5f48-hv6rc";
  const page = await open(scenes.eventful([[20, "drain", `Edge ${pod} accepts clients again`, pod]]));
  assert.match(await page.locator(".plane.events text").textContent(), /^Edge production.*…hv6rc accepts clients again$/);
  const sign = page.locator(".plane.events .sign");
  await sign.hover(); // fails if the sign is covered, so that no browser would show its title
  assert.match(await sign.locator("title").textContent(), new RegExp(pod));
});

test("the chart of a rebalance keeps its own times, target and names, until something else happens", async () => {
  const scene = JSON.parse(JSON.stringify(scenes.filling()).replace(/"(e\d)"/g, '"skein-edge-7d9c6b5f48-$1"'));
  const page = await open(scene);
  const advance = (seconds, changes) => {
    for (let i = 0; i < seconds; i++) fake.send("fleet", "overview", { changed: { ...scenes.next(scene).changed, ...changes } });
  };
  const namesFit = async () => {
    for (const width of [390, 1440]) {
      await page.setViewportSize({ width, height: 900 });
      await eventually(`the names of edges fit into ${width} px`, () => page.locator(".plane.clients").evaluate((svg) => {
        const boxes = [...svg.querySelectorAll(".name")].map((name) => name.getBBox());
        const end = svg.parentElement.clientWidth;
        return svg.viewBox.baseVal.width === end && boxes.length > 0 && boxes.every((box) => box.x >= 0 && box.x + box.width <= end);
      }));
    }
  };
  await namesFit();

  const strokes = await page.locator(".plane.clients .line").evaluateAll((all) => all.map((line) => getComputedStyle(line).stroke));
  assert.equal(new Set(strokes).size, 5);
  assert.deepEqual(await page.locator(".key.clients rect").evaluateAll((all) => all.map((key) => getComputedStyle(key).fill)), strokes);

  // The chart ends 10 s after the rebalance. The targets rise in this time, because the last clients reconnect.
  const end = await page.evaluate((time) => new Date(time).toTimeString().slice(0, 8), Date.parse(scene.overview.time) + 11_000);
  advance(11, { rebalancing: { phase: "PHASE_BALANCED" }, edges: scene.overview.edges.map((edge, i) => ({ ...edge, target: 8001 + (i % 2) })) });
  const edges = scene.overview.edges.map((edge) => ({ ...edge, target: 9000 }));
  advance(30, { rebalancing: { phase: "PHASE_BALANCED" }, edges });
  advance(10, { rebalancing: { phase: "PHASE_BALANCED" }, edges: [...edges, { ...edges[0], id: "later", connections: 0 }] });
  await eventually("the charts have all values", async () =>
    Number(await page.getByRole("slider").getAttribute("aria-valuemax")) === Math.round(Date.parse(scene.overview.time) / 1000));
  assert.equal(await page.locator("#charts-title").textContent(), "Last rebalance");
  assert.equal(await page.locator(".plane.axis .now").textContent(), end);
  assert.deepEqual(await page.locator(".plane.clients .tick").allTextContents(), ["target: 8,001 or 8,002"]);
  assert.equal(await page.locator(".plane.clients .name", { hasText: "later" }).count(), 0);
  await namesFit();

  advance(1, { rebalancing: { phase: "PHASE_BALANCED" }, latestEvents: [{ time: scene.overview.time, kind: "drain", text: "Edge e1 drains" }] });
  await page.locator(".plane.events text", { hasText: "Edge e1 drains" }).waitFor();
});

test("the page does not call a fleet with an empty edge balanced", async () => {
  const scene = scenes.small({});
  scene.overview.edges = [0, 24, 24].map((connections, i) => ({ id: `e${i}`, state: "EDGE_STATE_READY", connections, target: 16 }));
  scene.overview.rebalancing = { phase: "PHASE_BALANCED", reason: "a rebalance starts above 50 moves" };
  await (await open(scene)).getByText("The edges differ, but no rebalance is planned: a rebalance starts above 50 moves.").waitFor();
  scene.overview.rebalancing = { phase: "PHASE_BALANCED", gates: [{ name: "suspect", reason: "e2 missed a report" }] };
  await (await open(scene)).getByText("The edges differ, but automatic rebalancing is on hold: e2 missed a report.").waitFor();
  await (await open(scenes.healthy())).getByText("Balanced. No clients need to move.").waitFor();
});

test("the page does not call a group that waits, or one empty edge among many, balanced", async () => {
  const scene = scenes.small({});
  const ready = (edge, i) => ({ id: `e${i}`, state: "EDGE_STATE_READY", ...edge });
  scene.overview.edges = [{ group: "blue", connections: 68, target: 68 }, { group: "green" }].map(ready);
  await (await open(scene)).getByText("Group green gets almost no new clients until a rollout to it.").waitFor();

  scene.overview.edges = [68, 67, 67, undefined].map((target) => ({ connections: target, target })).map(ready);
  await (await open(scene)).getByText("The edges differ, but no rebalance is planned.").waitFor();

  scene.overview.edges = [{ target: 24 }, ...Array(24).fill({ connections: 25, target: 24 })].map(ready);
  await (await open(scene)).getByText("The edges differ").waitFor();
});

test("closes for oversized messages are named with their option", async () => {
  const scene = scenes.small({});
  scene.timeline.recent.closed = [{ reason: "too_big", rates: [10] }];
  const page = await open(scene);
  await page.locator(".key.connects li", { hasText: "message too big 10" }).waitFor();
  await page.locator(".key.connects p", { hasText: "max_frame_size" }).waitFor();
  await checkScreens(page, "example-too-big");
});

test("the chart of an hour counts the clients of a stopped edge once", async () => {
  const scene = scenes.small({});
  const { end } = scene.timeline.recent;
  const edges = [{ edge: "e1", connections: Array(100).fill(6) }];
  scene.timeline.hour = { end, intervalMs: 10_000, edges, opened: Array(100).fill(0) };
  const page = await open(scene);

  const [stopped] = scene.overview.edges;
  for (let second = 0; second < 10; second++) {
    const running = second < 5 ? stopped : { ...stopped, id: "e2" };
    fake.send("fleet", "overview", { changed: { ...scenes.next(scene).changed, edges: [running] } });
  }
  await page.locator(`[aria-valuemax="${Math.round(Date.parse(end) / 1000) + 10}"]`).waitFor();
  assert.equal(await page.locator(".key.clients h3 b").textContent(), "6");
});

test("a missing delivery time and a missing time of arrival have a reason", async () => {
  const scene = scenes.small({});
  scene.overview.edges[0].deliveryP99Ms = undefined;
  Object.assign(scene.timeline.recent.edges[0], { deliveryP50Ms: [1, "NaN"], deliveryP99Ms: [2, "NaN"] });
  const page = await open(scene);
  await page.locator(".key.delivery", { hasText: "no published message was delivered" }).waitFor();
  await page.locator(".edges", { hasText: "it delivers no published message" }).waitFor();

  fake.replies["topic:garden"] = {};
  fake.replies.describe = scenes.garden("ada");
  await page.goto(`${fake.url}#/topic/garden`);
  await page.locator("aside .unknown", { hasText: "online_at" }).waitFor();
});

test("a verified user with another presence key is marked on the page of that key", async () => {
  const connection = (user, i) => ({ edge: "e1", connectionId: `e1/1/${i}`, user, presenceKey: "guest" });
  const connections = ["user5", "guest"].map(connection);
  fake.replies["user:guest"] = {};
  fake.replies.describe = { connections: { value: { matched: "2", edges: 1, connections } }, selected: {} };
  const page = await open(scenes.small({}));
  await page.goto(`${fake.url}#/user/guest`);

  const users = page.locator(".connections td:nth-child(2)");
  await users.first().waitFor();
  assert.deepEqual(await users.allTextContents(), ["user5 (presence key guest)", "guest"]);
});

test("a failed canary has a red marker, and is listed as a change", async () => {
  const scene = scenes.eventful([[20, "problem", "The canary in group green failed", "fleet"]]);
  scene.timeline.events[0].by = "mira";
  const page = await open(scene);
  await page.locator(".plane.events .sign.bad").waitFor();
  await page.locator(".changes tr", { hasText: "The canary in group green failed" }).waitFor();
});

test("Tab reaches every control, and the focus is visible", async () => {
  await checkTabOrder(await open(scenes.incident()));
});

test("the page reports old data and a lost connection", async () => {
  const scene = scenes.healthy();
  const page = await open(scene);
  await headline(page, "All is well");
  const action = page.locator("button", { hasText: "Pause rebalancing…" });
  assert.ok(await action.isEnabled());
  fake.send("fleet", "stale", { since: new Date().toISOString(), reason: "presence instance p1 does not respond" });
  await headline(page, "No new data");
  await page.locator(".detail", { hasText: "Presence instance p1 does not respond." }).waitFor();
  assert.ok(await action.isDisabled());
  fake.send("fleet", "overview", scenes.next(scene));
  await headline(page, "All is well");
  assert.ok(await action.isEnabled());
  await page.clock.setFixedTime(Date.now() + 4000); // nothing arrives in this time
  await headline(page, "No new data");
  const { port } = fake;
  await fake.stop();
  await headline(page, "This page has no connection to the fleet");
  fake = await new FakeDashboard().start(port);
  fake.replies.fleet = scenes.healthy();
  await headline(page, "All is well");
});

test("a page that was opened before the fleet responds loads its timeline later", async () => {
  fake.replies.fleet = { overview: {}, stale: { since: new Date().toISOString(), reason: "no presence instance responds" } };
  const page = await browser.page(fake.url, { frozen: true });
  await headline(page, "The fleet does not respond");
  fake.replies.fleet = scenes.healthy();
  fake.send("fleet", "overview", { changed: scenes.healthy().overview });
  await headline(page, "All is well");
  await page.locator(".events", { hasText: "10,014 clients moved to e3" }).first().waitFor();
});

test("an action shows its effect first, and Cancel and Escape change nothing", async () => {
  fake.replies.preview = drain;
  fake.replies.run = { text: "e2 drains." };
  const page = await open(scenes.healthy());
  const ask = page.locator('tr[data-key="e2"] button', { hasText: "Drain…" });
  for (const leave of [() => page.keyboard.press("Enter"), () => page.keyboard.press("Escape")]) {
    await ask.click();
    await page.locator("dialog", { hasText: "10,012 clients leave e2." }).waitFor();
    assert.equal(await page.locator(":focus").textContent(), "Cancel");
    await leave();
    await page.locator("dialog").waitFor({ state: "hidden" });
  }
  assert.deepEqual(fake.pushes.filter(([event]) => event === "run"), []);
  await ask.click();
  await page.click("dialog button[type=submit]");
  await page.locator("dialog", { hasText: "e2 drains." }).waitFor();
  assert.deepEqual(fake.pushes.at(-1), ["run", { action: "drain", edge: "e2" }]);
});

test("users without the scope get the command, and permanent changes need a typed name", async () => {
  fake.replies.preview = { ...drain, allowed: false };
  const page = await open(scenes.healthy());
  const ask = page.locator('tr[data-key="e2"] button', { hasText: "Drain…" });
  await ask.click();
  await page.locator("dialog .command", { hasText: "skein drain e2" }).waitFor();
  assert.equal(await page.locator("dialog button[type=submit]").count(), 0);
  await page.keyboard.press("Escape");
  fake.replies.preview = { ...drain, confirm: "e2" };
  await ask.click();
  const run = page.locator("dialog button[type=submit]");
  assert.ok(await run.isDisabled());
  await page.fill("#confirm", "e2");
  assert.ok(await run.isEnabled());
});

test("an action cannot run before the effect of changed arguments is shown", async () => {
  fake.replies.preview = ({ rate }) => (rate === 100 ? drain : undefined);
  const scene = scenes.rollout();
  scene.overview.rebalancing = { phase: "PHASE_BALANCED" };
  const page = await open(scene);
  await page.getByRole("button", { name: "Start a rollout…" }).click();
  await page.locator("dialog button[type=submit]:enabled").waitFor();
  await page.getByLabel("Clients per second").fill("9000");
  await page.keyboard.press("Enter");
  await eventually("the page requests the new effect", () => fake.pushes.some(([, { rate }]) => rate === 9000));
  assert.deepEqual(fake.pushes.map(([event]) => event), ["preview", "preview"]);
});

test("the page names the chosen group, colours by group, and offers no second abort", async () => {
  const scene = scenes.healthy();
  scene.overview.edges.forEach((edge, i) => (edge.group = i < 2 ? "blue" : "green"));
  const choice = { chosen: "blue", waiting: "green", since: new Date().toISOString() };
  scene.overview.rebalancing.overrides = { choice, rollout: { from: "green", to: "blue", rate: 500, abort: true } };
  scene.overview.rebalancing.rollout = { stage: "ROLLOUT_STAGE_ABORTED", from: "blue", to: "green", serving: "blue", left: "9", canPause: true };
  const page = await open(scene);

  await page.getByText("Group blue has been chosen since").waitFor();
  const bands = await page.locator(".plane.clients .band").evaluateAll((all) => all.map((band) => band.classList[1]));
  assert.deepEqual(bands, scene.overview.edges.map(({ group }) => (group === "blue" ? "t0" : "t4")));
  const buttons = await page.locator(".rollout button").allTextContents();
  assert.deepEqual(buttons, ["Pause the way back to blue…", "Compare the options…"]);
  await checkScreens(page, "example-aborted");
});

test("the page shows a canary with its share, and the group that serves while it moves", async () => {
  const scene = scenes.rollout();
  scene.overview.rebalancing.overrides = {
    choice: { chosen: "green", waiting: "blue", abortable: true },
    rollout: { from: "blue", to: "green", rate: 500, paused: true, canary: { percent: 5, clients: "2000" } },
  };
  Object.assign(scene.overview.rebalancing.rollout, { canary: true, canPause: false });
  const page = await open(scene);

  await page.locator(".rollout").getByText("Canary of 5% (2,000 clients)").waitFor();
  await page.locator(".rollout").getByText("Group green gets the new clients.").waitFor();
  await checkScreens(page, "example-canary");
});

test("neither the table nor the chart has targets while a rollout is paused", async () => {
  const scene = scenes.rollout();
  const { rebalancing, time } = scene.overview;
  rebalancing.began = new Date(Date.parse(time) - 20_000).toISOString();
  rebalancing.overrides.rollout.paused = true;
  rebalancing.rollout.stage = "ROLLOUT_STAGE_PAUSED";
  const page = await open(scene);

  await page.getByText("No targets for blue and green until the rollout continues").waitFor();
  await page.locator(".line.edge").first().waitFor({ state: "attached" });
  assert.equal(await page.locator("line.target, .forecast, .thread").count(), 0);
  assert.doesNotMatch(await page.locator("main").textContent(), /should have|target: /);
  await checkScreens(page, "rollout-paused");
});

test("a rollout is not complete while an edge of the old group does not report", async () => {
  const scene = scenes.rollout();
  const [b1, b2] = scene.overview.edges;
  Object.assign(b1, { connections: 0, gone: new Date().toISOString() });
  b2.connections = 0;
  delete scene.overview.rebalancing.rollout.left;
  const page = await open(scene);
  const ends = await page.locator(".rollout .ends span").allTextContents();
  assert.deepEqual(ends, ["0 on blue", "b1 does not report", "25,700 on green"]);
});

test("texts of the fleet are shown as text, not as HTML", async () => {
  const evil = `<img src=x onerror="alert(1)">`;
  const scene = scenes.incident();
  scene.overview.headline.title = evil;
  scene.overview.problems[0].text = evil;
  scene.overview.edges[0].id = evil;
  scene.overview.busiestTopics[0].topic = evil;
  scene.timeline.events[0].text = evil;
  fake.replies.preview = { ...drain, title: evil, command: evil };
  fake.replies[`topic:${evil}`] = {};
  fake.replies.describe = scenes.garden(evil);
  const page = await open(scene);
  await headline(page, evil);
  await page.locator(".edges tbody button", { hasText: "Drain…" }).first().click();
  await page.locator("dialog h2", { hasText: evil }).waitFor();
  await page.keyboard.press("Escape");
  await page.locator(".topics a").first().click();
  await page.locator("aside td", { hasText: evil }).waitFor();
  fake.send(`topic:${evil}`, "message", { time: new Date().toISOString(), event: evil, payload: evil, bytes: 1 });
  await page.locator(".payload", { hasText: evil }).waitFor();
  assert.equal(await page.locator("img").count(), 0);
  assert.deepEqual(browser.complaints.filter((text) => !/WebSocket|ERR_CONNECTION/.test(text)), []);
});

test("a user's page says which edges it could not ask", async () => {
  const unresponsive = [{ edge: "e2", reason: "no response in time" }];
  fake.replies["user:ada"] = {};
  fake.replies.describe = { connections: { value: { edges: 3, unresponsive } }, selected: {} };
  const page = await open(scenes.healthy());
  await page.goto(`${fake.url}#/user/ada`);
  await page.getByText("The connections of e2 are unknown: no response in time.").waitFor();
  assert.equal(await page.getByText("Not connected").count(), 0);

  fake.replies.describe = { connections: { value: { edges: 3 } }, selected: {} };
  await page.getByText("The router reaches only 3 of 4 edges.").waitFor();
});

test("targets are dashes while the plan is unknown", async () => {
  const scene = scenes.healthy();
  scene.overview.rebalancing = {};
  for (const edge of scene.overview.edges) delete edge.target;
  const page = await open(scene);
  await page.getByText("The plan is unknown here, because only presence instance p1 has it.").waitFor();
  assert.deepEqual(await page.locator(".edges td.clients + td").allTextContents(), ["–", "–", "–", "–"]);
});

test("a name cannot reverse or hide text", async () => {
  const scene = scenes.healthy();
  scene.overview.busiestTopics[0].topic = "a\u202eb\u200b\x1b";
  const page = await open(scene);
  await page.locator(".topics a", { hasText: String.raw`a\u202eb\u200b\u001b` }).waitFor();
});

test("the arrow keys move through the charts", async () => {
  const scene = scenes.healthy();
  const page = await open(scene);
  const cursor = page.getByRole("slider");
  await cursor.focus();
  await page.keyboard.press("Shift+ArrowLeft");
  const end = Date.parse(scene.timeline.hour.end) / 1000;
  assert.equal(Number(await cursor.getAttribute("aria-valuenow")), Math.round(end - 300));
  assert.match(await cursor.getAttribute("aria-valuetext"), /Clients 40,\d{3}\. Messages per second: delivered to clients [\d,]+, published \d+\. Connects and disconnects per second: connected \d+/);
});

test("rows keep their places while the list has the focus", async () => {
  const scene = scenes.healthy();
  const page = await open(scene);
  const topics = () => page.locator(".topics tbody a").allTextContents();
  const before = await topics();
  await page.locator(".topics a").first().focus();
  const update = () => {
    const event = scenes.next(scene);
    event.changed.busiestTopics = [...event.changed.busiestTopics].reverse();
    fake.send("fleet", "overview", event);
    return page.locator("#live", { hasText: new Date(event.changed.time).toTimeString().slice(0, 8) }).waitFor();
  };
  await update();
  assert.deepEqual(await topics(), before);
  await page.locator("#search").focus();
  scene.overview.busiestTopics.reverse();
  await update();
  assert.deepEqual(await topics(), [...before].reverse());
});

test("the login form accepts an API key", async () => {
  fake.login = { key: "secret", session: fake.session };
  fake.session = { login: "key,oidc" };
  const page = await browser.page(fake.url, { frozen: true });
  await page.getByRole("link", { name: "Continue with your organization" }).waitFor();
  await page.getByLabel("API key").fill("wrong");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").filter({ hasText: "The API key is not known here." }).waitFor();
  await page.getByLabel("API key").fill("secret");
  fake.replies.fleet = scenes.healthy();
  await page.keyboard.press("Enter");
  await headline(page, "All is well");
  await eventually("the page shows the user", async () => (await page.locator("#user").textContent()) === "mira");
});
