// What a page must show, and when. Each check returns nothing, or the kind of a violation and its details.

import { isDeepStrictEqual } from "node:util";

/**
 * @import { Tab, View } from "./tab.mjs"
 * @typedef {(tab: Tab) => Promise<string[] | undefined>} Check
 */

/** @type {(view: View, lines: string[]) => string[]} leaves out the lines of the screens that are stale */
function current({ stale = {} }, lines) {
  return lines.filter((line) => !Object.keys(stale).some((name) => line.startsWith(name)));
}

/** @type {(tab: Tab) => Promise<View>} also reports what a page must never do */
async function viewOf(tab) {
  const { world, page, user } = tab;
  const { app, ledger } = world;
  const read = `() => [(${app.view})(), window.hiddenRequests, window.uncaught]`;
  const [view, hiddenRequests, [uncaught]] = await page.run(read);
  if (uncaught) world.report("an exception escapes", tab, uncaught);
  // Until it has connected, a query cannot know whose cookie it has. A stale screen can show that user's data.
  const cookie = app.loadsWithoutConnection ? ledger.logins.findLast(({ device }) => device === tab.device) : tab.login;
  const [text] = [
    ...ledger.forbidden(view.lines.join(), cookie),
    ...ledger.forbidden(current(view, view.lines).join(), tab.login),
  ];
  if (text) world.report("access has ended, but a page shows a later item", tab, text);
  const load = app.loads(user).find((path) => hiddenRequests.includes(path));
  if (load && !app.loadsWhileHidden) world.report("a hidden page loads", tab, load);
  return { stale: view.isComplete ? {} : { "": "incomplete" }, ...view };
}

/** @type {(tab: Tab) => boolean} */
function hasAccess({ world, login, user }) {
  return login.ended === Infinity && !world.ledger.removals.has(user);
}

/** @type {(tab: Tab) => string | undefined} returns why a page must know that it is incomplete */
function lackOf(tab) {
  const { app, backend, skeinStoppedAt } = tab.world;
  const since = Math.max(tab.openedAt, skeinStoppedAt);
  const lacksLoad = app.loads(tab.user).some((path) => !(tab.loads.get(path) > since));
  const isLoadBroken = tab.failing.has("load") || tab.gates.isClosed("load") || !backend.isAppUp;
  if (tab.gates.isClosed("network")) return undefined;
  if (tab.sockets === 0 || !backend.isSkeinUp) return "it is disconnected";
  if (lacksLoad) return isLoadBroken ? "its load fails or waits" : "no load has reached the app";
  return hasAccess(tab) ? undefined : "its access has ended";
}

/** @type {(view: View, rows: string[]) => string} */
function details({ lines, stale }, rows) {
  return `\n  page:     ${lines.join(" | ")}\n  database: ${rows.join(" | ")}\n  stale:    ${JSON.stringify(stale)}`;
}

/** @type {Check} */
export async function admitsWhatItLacks(tab) {
  const { isComplete } = await viewOf(tab);
  const lack = lackOf(tab);
  return isComplete && lack ? [`a page looks complete, although ${lack}`] : undefined;
}

/** @type {Check} holds while faults last. Each screen of a page has a status of its own. */
export async function isRightOrStale(tab) {
  if (!tab.refreshes || tab.isHidden || !hasAccess(tab)) return undefined;
  const [view, rows] = [await viewOf(tab), await tab.world.app.rows(tab.world, tab.user)];
  if (rows === null || isDeepStrictEqual(current(view, view.lines), current(view, rows))) return undefined;
  return ["a page is wrong, but says that it is current", details(view, rows)];
}

/** @type {Check} holds after the faults, when a page can find out whose cookie it has */
async function dropsForeignData(tab) {
  const [text] = tab.world.ledger.forbidden((await viewOf(tab)).lines.join(), tab.login);
  return text ? ["access has ended, but a page keeps a later item", text] : undefined;
}

/** @type {Check} holds after the faults, so a page cannot pass by staying stale. */
export async function equalsDatabase(tab) {
  const { world } = tab;
  if (!hasAccess(tab)) return (await dropsForeignData(tab)) ?? admitsWhatItLacks(tab);
  if (tab.isHidden) return admitsWhatItLacks(tab);
  const [view, rows] = [await viewOf(tab), await world.app.rows(world, tab.user)];
  const { lines, isComplete } = view;
  if (!isComplete) return ["a page stays incomplete", details(view, rows)];
  if (isDeepStrictEqual(lines, rows) || (world.hasUnannouncedChange && !tab.refreshes)) return admitsWhatItLacks(tab);
  if (lines.length > rows.length) return ["a page shows a deleted item", details(view, rows)];
  const hasAll = rows.every((row) => lines.includes(row));
  return [hasAll ? "a page has the wrong order" : "a page lacks an item or an edit", details(view, rows)];
}
