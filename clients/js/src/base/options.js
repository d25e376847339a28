// Warnings about likely mistakes in an application's options. Plain JavaScript has no type check, and a mistyped
// expectedUser would silently turn a protection off.

import { hasWarned, warnOnce } from "./warn-once.js";

const ofLoads = ["onLoad", "onGap", "since", "onError"];
const ofFirstData = ["initialData", "renderedFor", "loadEarly"];
const ofQuery = ["load", "refresh", "headers", "credentials", "params", "onError", ...ofFirstData];
const ofList = ["event", "sort", ...ofQuery, "onRestore"];

/**
 * The options of each public function.
 * @type {Record<string, string[]>}
 */
const optionNames = {
  SkeinClient: [
    "expectedUser", "getToken", "store", "params", "onError", "param", "prefix", "transport", "heartbeatIntervalMs",
  ],
  ChannelClient: ["expectedUser", "getToken", "params", "onError", "param", "transport", "heartbeatIntervalMs"],
  join: [...ofLoads, "params", "onRestore", "storeCursor"],
  list: ofList,
  query: ofQuery,
  "list.reload": ["load"],
  "query.reload": ["load", "topics"],
  leave: ["discard"],
  send: ["key", "signal"],
  resume: ofLoads,
  persist: ["cursor", "prefix", "onRestore", "onError"],
  authenticate: ["param", "onError"],
  follow: ["expectedUser", "since", "onLoad", "onError", "param", "credentials", "fetch"],
  useChannel: [...ofLoads, "on", "params", "onRestore", "store"],
  useList: ofList,
  useQuery: ofQuery,
  usePresence: ["params"],
};

/**
 * An unknown name that matches one of these patterns probably means the option beside it, despite its spelling.
 * @type {[RegExp, string][]}
 */
const synonyms = [
  [/user/, "expectedUser"], [/token|jwt/, "getToken"], [/storage/, "store"], [/interval|poll/, "refresh"],
  [/url|fetch|queryfn/, "load"], [/order|compar/, "sort"], [/abort/, "signal"],
  [/initial|fallback/, "initialData"], [/eager|immediate/, "loadEarly"], [/user|owner/, "renderedFor"],
];

/**
 * currentParams returns a copy of the option params, which is an object or a function that returns one.
 * @type {(params: import("../../index.js").Params | undefined) => import("../../phoenix.js").Params}
 */
export const currentParams = (params) => ({ ...(typeof params === "function" ? params() : params) });

/**
 * warnOfUnknown warns of each option that the caller does not have. It does not use onError, because a page may take
 * that for a failure.
 * @type {(caller: string, options: unknown) => void}
 */
export function warnOfUnknown(caller, options) {
  if (typeof options !== "object" || options === null) return;
  if ("preventDefault" in options) return; // an event, as with onclick = room.leave

  const known = optionNames[caller];
  for (const name of Object.keys(options)) {
    if (known.includes(name) || hasWarned(`${caller} ${name}`)) continue;

    const advice = adviceFor(name.toLowerCase().replace(/[_-]/g, ""), known, "options");
    warnOnce(`${caller} ${name}`, `${caller}: the unknown option "${name}" is ignored; ${advice}`);
  }
}

/**
 * warnOfSimilarEvent warns of an event without a listener whose name is nearly the expected one. A mistyped name would
 * otherwise go unnoticed.
 * @type {(caller: string, event: string, expected: string) => void}
 */
export function warnOfSimilarEvent(caller, event, expected) {
  const limit = Math.min(2, expected.length / 4);
  if (Math.abs(event.length - expected.length) > limit) return;
  if (editsBetween(event.toLowerCase(), expected.toLowerCase()) > limit) return;

  const problem = `it listens to "${expected}", and ignores the event "${event}"`;
  warnOnce(`event ${expected}`, `${caller}: ${problem}; did you mean that one?`);
}

/**
 * warnOfUnknownField warns if no item has the field in the option sort. The list would silently be sorted by id.
 * @type {(topic: string, sort: unknown, items: readonly object[]) => void}
 */
export function warnOfUnknownField(topic, sort, items) {
  const field = typeof sort === "string" ? sort.replace(/^-/, "") : "id";
  if (items.length === 0 || items.some((item) => field in item)) return;

  const advice = adviceFor(field.toLowerCase(), Object.keys(items[0]), "fields");
  warnOnce(`field ${field}`, `list "${topic}": no item has the field "${field}" of sort; ${advice}`);
}

/** @type {(topic: string) => void} */
export function warnOfNoHistory(topic) {
  const effect = "so the list cannot notice a message that a failing router has lost";
  const text = `list "${topic}": the topic has no history, ${effect}; add history to its namespace`;
  warnOnce(`history ${topic.split(":")[0]}`, text);
}

/**
 * adviceFor suggests the known name that was probably meant, or lists all of them under a noun such as "options".
 * @type {(name: string, known: string[], noun: string) => string}
 */
function adviceFor(name, known, noun) {
  const meant = likeliest(name, known);
  return meant ? `did you mean "${meant}"?` : `the ${noun} are ${known.join(", ")}`;
}

/**
 * likeliest returns the known name that is spelled most like a name in lower case, or else one that it is a synonym of.
 * @type {(name: string, known: string[]) => string | undefined}
 */
function likeliest(name, known) {
  const candidates = known.map((option) => ({ option, edits: editsBetween(name, option.toLowerCase()) }));
  candidates.sort((a, b) => a.edits - b.edits);

  /** @type {(part: string, whole: string) => boolean} */
  const isPart = (part, whole) => part.length > 2 && whole.includes(part);
  const similar = candidates.find(({ option, edits }) => {
    const lower = option.toLowerCase();
    return edits <= Math.min(2, lower.length / 2) || isPart(name, lower) || isPart(lower, name);
  });
  return similar?.option ?? synonyms.find(([word, option]) => word.test(name) && known.includes(option))?.[1];
}

/**
 * editsBetween returns how many letters must be added, removed or replaced.
 * @type {(a: string, b: string) => number}
 */
function editsBetween(a, b) {
  // After i rounds, row[j] has the edits between the first i letters of a and the first j letters of b.
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) next.push(Math.min(next[j] + 1, row[j + 1] + 1, row[j] + Number(a[i] !== b[j])));
    row = next;
  }
  return row[b.length];
}
