// The table that tells a saturated handler from a broken one.

import { el, type Child } from "../dom";
import { count, latency, missing, rate } from "./format";
import type { HandlerState, Overview } from "./proto";
import { id, stable } from "./show";

const conditions: Record<string, [word: string, look: string, meaning: string]> = {
  HANDLER_CONDITION_SATURATED: ["saturated", "strained", "It responds, but more calls arrive than it can serve."],
  HANDLER_CONDITION_BROKEN: ["broken", "bad", "It is unreachable, or most calls fail."],
};

/** handlersPart shows the capacity and the queue of each handler, or nothing if the fleet has none. */
export function handlersPart(box: Element, { handlerStates = [] }: Overview): Child[] {
  if (handlerStates.length === 0) return [];
  const head = (name: string, kind = "") => el("th", { scope: "col", class: kind }, name);
  return [el("section", { class: "capacity", "aria-labelledby": "capacity-title" },
    el("h2", { id: "capacity-title" }, "Capacity of handlers"),
    el("table", {},
      el("thead", {}, el("tr", {}, head("Handler"), head("State"), head("Calls at once", "number wide"), head("Capacity", "number"), head("Queue", "number"), head("Busiest tenants, calls/s", "tenants"))),
      el("tbody", {}, ...stable(box, handlerStates, ({ target }) => target).map(row))))];
}

function row(handler: HandlerState): HTMLElement {
  const { target, uses = [], condition = "", capacity = 0, ceiling = Infinity, inFlight, oldestWaitMs, deferred = 0, busiestTenants = [] } = handler;
  const [word, look, meaning] = conditions[condition] ?? ["keeps up", "soft", ""];
  const waiting = (handler.waitingPushes ?? 0) + (handler.waitingJoins ?? 0) + (handler.waitingConnects ?? 0) + (handler.waitingBackground ?? 0);
  const note = (text: string, kind = "") => text !== "" && el("small", { class: kind }, text);
  return el("tr", { "data-key": target },
    el("th", { scope: "row" }, id(target), note(uses.join(", "))),
    el("td", {}, el("b", { class: look }, word), note(meaning, "wide")),
    el("td", { class: "number wide" }, `${count(inFlight)} of ${Number.isInteger(capacity) ? count(capacity) : rate(capacity)}`, note(capacity >= ceiling ? "at handler_calls" : "")),
    el("td", { class: "number" }, handler.rate && look !== "bad" ? `${count(handler.rate)}/s` : missing),
    el("td", { class: "number" }, count(waiting), note(oldestWaitMs ? `for ${latency(oldestWaitMs)}` : ""), note(deferred > 0 ? `${count(deferred)} refused` : "")),
    el("td", { class: "tenants" }, el("ul", {}, ...busiestTenants.map(({ tenant, user = "", callsPerSecond }) =>
      el("li", {}, el("span", {}, !tenant && el("span", { class: "soft" }, "user "), el("bdi", { class: "id" }, tenant ?? user)), rate(callsPerSecond))))));
}
