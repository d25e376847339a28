// The state of a rollout or a canary. Presence describes it, as it does for skein rollout status.

import { el, type Child } from "../dom";
import { count, counted, duration } from "./format";
import type { Overview, RolloutState } from "./proto";
import { act, id, unknown } from "./show";

const stages: Record<string, [word: string, look: string]> = {
  ROLLOUT_STAGE_RUNNING: ["running", ""],
  ROLLOUT_STAGE_PAUSED: ["paused", ""],
  ROLLOUT_STAGE_PASSED: ["passed", "LEVEL_WELL"],
  ROLLOUT_STAGE_FAILED: ["failed", "bad"],
  ROLLOUT_STAGE_UNJUDGED: ["no verdict", ""],
  ROLLOUT_STAGE_ABORTED: ["aborted", ""],
};

/** mayStartRollout is false while the buttons of the current rollout are the way to move its clients. */
export function mayStartRollout({ rebalancing, edges = [] }: Overview): boolean {
  const { from, to, left, canAbort, canResume } = rebalancing?.rollout ?? {};
  const groups = new Set(edges.map(({ group }) => group || "blue")); // a rollout takes edges without a group for blue
  const thirdGroup = [...groups].some((group) => group !== from && group !== to);
  const settled = Number(left ?? 0) === 0 && !canResume;
  return groups.size > 1 && settled && (!canAbort || thirdGroup);
}

/** servingGroup says which group gets the new clients; "" if none is chosen. */
export function servingGroup({ rebalancing }: Overview): string {
  const { serving, standIn, canary, stage } = rebalancing?.rollout ?? {};
  if (standIn) return standIn;

  const onlyPlannerKnows = canary && stage === "ROLLOUT_STAGE_RUNNING" && !rebalancing?.phase;
  return serving && !onlyPlannerKnows ? `Group ${serving} gets the new clients.` : "";
}

/** rolloutPart shows the stage of a rollout, where the clients are, and what an operator can do now. */
export function rolloutPart(overview: Overview): Child {
  const { overrides, rollout: state } = overview.rebalancing ?? {};
  if (!overrides?.rollout) return null;
  if (!state) return unknown("this presence instance is too old to describe the rollout; run skein rollout status");

  const { from = "", to = "", stage = "", summary, details = [] } = state;
  const waits = state.blocked && stage === "ROLLOUT_STAGE_RUNNING";
  const [word, look] = waits ? ["waiting", ""] : (stages[stage] ?? ["", ""]);
  const { percent, clients } = overrides.rollout.canary ?? {};
  const size = counted(Number(clients ?? 0), "client");
  const share = state.canary && clients ? ` of ${percent ? `${percent}% (${size})` : size}` : "";
  return el("section", { class: "rollout", "aria-label": "Rollout" },
    el("h2", {}, state.canary ? `Canary${share}` : "Rollout", " from ", id(from), " to ", id(to), ": ",
      el("span", { class: look }, word)),
    el("p", {}, summary),
    servingGroup(overview) !== "" && el("p", {}, servingGroup(overview)),
    details.length > 0 && el("ul", { class: "verdict" }, ...details.map((line) => el("li", {}, line))),
    ...progress(overview, state),
    el("p", { class: "buttons" }, ...buttons(state, overrides.rollout.to), compareButton(state)));
}

function progress({ edges = [], rebalancing }: Overview, { from = "", to = "", left, blocked }: RolloutState): Child[] {
  const { rate, paused, from: emptied } = rebalancing?.overrides?.rollout ?? {};
  const inGroup = (name = "") => edges.filter(({ group }) => (group || "blue") === name);
  const clients = (name: string) => inGroup(name).reduce((total, edge) => total + (edge.connections ?? 0), 0);
  const [old, moved] = [clients(from), clients(to)];

  const silent = inGroup(emptied).find(({ gone }) => gone); // it may still have its clients
  const remaining = Number(left ?? 0);
  const moves = !paused && !blocked;
  let middle = silent ? `${silent.id} does not report` : `${emptied} is empty`;
  if (remaining > 0) middle = moves && rate ? `at least ${duration(Math.ceil(remaining / rate))} left` : "";

  const label = `${count(moved)} of ${count(old + moved)} clients are on ${to}`;
  const ends = [`${count(old)} on ${from}`, middle, `${count(moved)} on ${to}`];
  return [
    el("progress", { max: Math.max(1, old + moved), value: moved, "aria-label": label }),
    el("p", { class: "ends" }, ...ends.map((text) => el("span", {}, text))),
  ];
}

function compareButton({ from, to }: RolloutState): Child {
  const attributes = { type: "button", class: "link", disabled: !act.enabled };
  return el("button", { ...attributes, "data-compare": JSON.stringify({ from, to }) }, "Compare the options…");
}

// target is the group to which the clients move, which is the old one after an abort.
function buttons({ from, left, canPause, canResume, canAbort }: RolloutState, target: string): Child[] {
  const pause = target === from ? `Pause the way back to ${from}…` : "Pause the rollout…";
  return [
    canResume && act(`Move all other clients to ${target}…`, { action: "rollout_resume" }, "primary"),
    canPause && Number(left ?? 0) > 0 && act(pause, { action: "rollout_pause" }, "button"),
    canAbort && act(`Abort, and go back to ${from}…`, { action: "rollout_undo" }, "button"),
  ];
}
