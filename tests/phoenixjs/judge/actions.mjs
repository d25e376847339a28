// What users do and what goes wrong. Each action returns at once if it is impossible at the moment.

import { setTimeout as sleep } from "node:timers/promises";

/**
 * @import { Random } from "./random.mjs"
 * @import { Tab } from "./tab.mjs"
 * @import { World } from "./world.mjs"
 * @typedef {(world: World, tab: Tab) => unknown} Action
 */

export const users = ["ada", "bob", "cy"];
const joinTimeout = 10_000; // of the client and of phoenix.js

/** @type {(world: World, tab: Tab, kind: string) => void} */
function slow(world, tab, kind) {
  // A page must become complete without its image.
  world.fault(`${tab.name}: slow ${kind}`, () => tab.gates.close(kind), { isHarmless: kind === "image" });
}

/** @type {(world: World, tab: Tab, kind: string) => void} */
function fail(world, tab, kind) {
  world.fault(`${tab.name}: failing ${kind}`, () => {
    tab.failing.add(kind);
    if (kind === "network") tab.relay.cut();
    return () => tab.failing.delete(kind);
  });
}

/** @type {(world: World, tab: Tab) => Promise<void>} lets the browser receive the cookie of an earlier logout */
async function finishLogout(world, { device }) {
  for (const tab of world.tabs.filter((tab) => tab.device === device)) await world.heal(`${tab.name}: logs out`);
}

/** @type {(tab: Tab) => boolean} */
const isOnline = (tab) => !tab.failing.has("network") && !tab.gates.isClosed("network");

/** @type {(world: World, tab: Tab) => Promise<void>} */
async function navigate(world, tab) {
  const { random, ledger } = world;
  await finishLogout(world, tab);
  if (random.chance(0.5)) slow(world, tab, "image");
  if (random.chance(0.3)) random.pick([slow, fail])(world, tab, "load");
  const { user } = ledger.logins.findLast(({ device }) => device === tab.device);
  const moves = { "reloads": () => tab.go(0), "follows a link": () => tab.visit(tab.user ? undefined : user) };
  if (tab.position > 0) moves["goes back"] = () => tab.go(-1);
  if (tab.position < tab.entries.length - 1) moves["goes forward"] = () => tab.go(1);
  // A browser rebuilds a tab that it has discarded from the entry in its history.
  moves["is restored"] = () => tab.visit().then(() => write(world)).then(() => tab.go(-1));
  const mustReturn = !tab.user && tab.entries[tab.position - 1]?.user;
  const move = mustReturn ? "goes back" : random.pick(Object.keys(moves));
  world.note(`${tab.name} ${move}`);
  await moves[move]();
}

/** @type {(world: World) => Promise<void>} starts several writes at once */
async function write(world) {
  const { app, random } = world;
  for (let left = random.pick([0, 1, 3]); left > 0; left--) {
    await app.step(random.pick(app.writes), world, random.pick(world.tabs), random.next());
  }
}

/** @type {(world: World, tab: Tab, user: string) => Promise<void>} */
export async function logIn(world, tab, user) {
  const { ledger } = world;
  if (!world.backend.isAppUp || !isOnline(tab)) return;
  await finishLogout(world, tab);
  world.note(`${tab.name} logs in as ${user}`);
  const replaced = ledger.logins.findLast(({ device }) => device === tab.device);
  ledger.logins.push({ user, device: tab.device, ended: Infinity });
  const finish = await tab.request(`/login/${user}`, "GET");
  if (replaced) replaced.ended = Math.min(replaced.ended, ledger.now());
  await finish();
  await tab.visit(user);
}

/** @type {(world: World, tab: Tab) => Promise<void>} */
async function logOut(world, tab) {
  const login = world.ledger.logins.findLast(({ device }) => device === tab.device);
  if (!world.backend.isAppUp || !isOnline(tab) || login.ended < Infinity) return;
  const open = tab.gates.close("logout");
  const finish = await tab.request("/logout", "POST");
  login.ended = world.ledger.now();
  const name = `${tab.name}: logs out`;
  world.fault(name, () => () => (open(), finish()), { isHarmless: true });
  if (world.random.chance(0.5)) await world.heal(name);
}

/** @type {(world: World, tab: Tab) => Promise<void>} */
async function remove(world, { user }) {
  const { app, backend, ledger } = world;
  if (!app.remove || !user || !backend.isAppUp || ledger.removals.size > 0) return;
  world.note(`${user} is removed`);
  await app.remove(world, user);
  ledger.removals.set(user, ledger.now());
}

/** @type {(world: World, tab: Tab) => Promise<void>} */
async function goOffline(world, tab) {
  await finishLogout(world, tab);
  if (world.random.chance(0.6)) fail(world, tab, "network");
  else slow(world, tab, "network"); // the page cannot know yet
}

/** @type {(world: World, tab: Tab) => Promise<void>} The network returns only for long enough to begin a join. */
async function interruptJoin(world, tab) {
  const outage = world.random.pick([0, 1.1 * joinTimeout, 1.1 * joinTimeout]);
  if (!tab.user || !isOnline(tab) || tab.sockets === 0) return;
  await finishLogout(world, tab);

  world.note(`${tab.name} loses its connection, and the reply to its next join`);
  const interrupted = new Promise((resolve) => {
    tab.beforeJoinReply = () => resolve(fail(world, tab, "network"));
  });
  tab.endConnections();
  await Promise.race([interrupted, sleep(joinTimeout / 2)]); // another fault can prevent the join
  tab.beforeJoinReply = () => {};

  if (!isOnline(tab)) await sleep(outage);
}

/** @type {(world: World) => void} */
function delayPublishes(world) {
  world.fault("publishes wait", () => world.backend.delayPublishes(world.random.fork()));
}

/** @type {(world: World, tab: Tab) => Promise<void>} The tab stays hidden until the other faults are over. */
async function hide(world, tab) {
  await tab.setHidden(true);
  world.fault(`${tab.name}: hidden`, () => () => tab.setHidden(false), { isHarmless: true });
}

/** @type {(world: World) => void} */
function delayHandler(world) {
  const route = `/skein/${world.random.pick(["connect", "join", "push"])}`;
  world.fault(`slow ${route}`, () => world.backend.gates.close(route));
}

/** @type {(world: World) => Promise<void>} */
async function stopSkein(world) {
  const signal = world.random.pick(["SIGTERM", "SIGKILL"]);
  if (!world.backend.isSkeinUp) return;
  world.skeinStoppedAt = world.ledger.now();
  await world.backend.stopSkein(signal);
  world.fault(`Skein is down after ${signal}`, () => () => world.backend.startSkein());
}

/** @type {(world: World) => Promise<void>} */
async function stopApp(world) {
  if (!world.backend.isAppUp) return;
  await world.backend.stopApp();
  world.fault("the app is down", () => () => world.backend.startApp());
}

/** @type {(world: World, tab: Tab) => void} */
function breakRequests(world, tab) {
  world.random.pick([slow, fail])(world, tab, world.random.pick(["load", "load", "token"]));
}

/** @type {Action} */
const changeUser = (world, tab) => logIn(world, tab, world.random.pick(users));
/** @type {Action} */
function surprise(world, tab) {
  const { app, random } = world;
  return app.step(random.pick(app.surprises), world, tab, random.next());
}

/** @type {Action} */
const healOne = (world) => world.heal(world.random.pick([...world.faults.keys()]));
/** @type {Action} lets timers of the clients fire; no check relies on it */
const pause = (world) => sleep(world.random.next() * 1500);

/** @type {Action} lets one tab miss the round */
async function leave(world, tab) {
  if (!tab.user) return;
  world.note(`${tab.name} follows a link`);
  await tab.visit();
}

/** @type {Action} */
async function endAbsences(world) {
  for (const tab of world.tabs.filter(({ user }) => !user)) await navigate(world, tab);
}

const families = [
  [navigate, navigate, navigate],
  [logOut, logOut, changeUser, remove],
  [goOffline, goOffline, interruptJoin, interruptJoin],
  [stopSkein, stopSkein, stopApp],
  [breakRequests, delayPublishes, delayHandler],
  [hide, hide],
  [surprise, surprise],
];

/**
 * round returns the steps of one round. It leaves out some families of faults, because they hide each other: a page
 * without a login, for example, shows no wrong list.
 * @type {(random: Random, length: number) => Action[]}
 */
export function round(random, length) {
  const chosen = random.shuffle(families).slice(0, random.pick([1, 2, 2, 3, 3, families.length])).flat();
  const steps = Array.from({ length }, () => [random.pick(chosen), write, random.pick([healOne, pause, write])]);
  return [leave, ...steps.flat(), endAbsences];
}

/** @type {(world: World, tab: Tab) => Promise<void>} brings most tabs back to the app between two rounds */
export async function comeBack(world, tab) {
  const { ledger, random } = world;
  const { user, ended } = ledger.logins.findLast(({ device }) => device === tab.device);
  if (random.chance(0.2)) return;
  const members = users.filter((name) => !ledger.removals.has(name));
  if (ended < Infinity || !members.includes(user)) await logIn(world, tab, random.pick(members));
  else if (tab.user !== user) await tab.visit(user);
}
