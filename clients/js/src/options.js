// Plain JavaScript has no type check, and a mistyped expectedUser would silently turn a protection off.

const ofLoads = ["onLoad", "onGap", "since", "onError"];
const ofList = ["event", "load", "sort", "params", "onRestore", "onError"];

/** @type {Record<string, string[]>} */
const optionNames = {
  SkeinClient: [
    "expectedUser", "getToken", "store", "params", "onError", "param", "prefix", "transport", "heartbeatIntervalMs",
  ],
  join: [...ofLoads, "params", "onRestore", "storeCursor"],
  list: ofList,
  leave: ["discard"],
  send: ["key", "signal"],
  resume: ofLoads,
  persist: ["cursor", "prefix", "onRestore", "onError"],
  authenticate: ["param", "onError"],
  follow: ["expectedUser", "since", "onLoad", "onError", "param", "credentials", "fetch"],
  useChannel: [...ofLoads, "on", "params", "onRestore", "store"],
  useList: ofList,
  usePresence: ["params"],
};

/** @type {[RegExp, string][]} words that mean an option, but are not spelled like it */
const synonyms = [
  [/user/, "expectedUser"], [/token|jwt/, "getToken"], [/storage/, "store"], [/url|fetch/, "load"],
  [/order|compar/, "sort"], [/abort/, "signal"],
];

/** @type {Set<string>} */
const warnings = new Set();

/**
 * warnOfUnknown prints each warning once. It does not use onError, which a page may take for a failure.
 * @type {(caller: string, options: unknown) => void}
 */
export function warnOfUnknown(caller, options) {
  if (typeof options !== "object" || options === null) return;
  if ("preventDefault" in options) return; // an event, as with onclick = room.leave
  const known = optionNames[caller];
  for (const name of Object.keys(options)) {
    if (known.includes(name) || warnings.has(`${caller} ${name}`)) continue;
    warnings.add(`${caller} ${name}`);
    const meant = likeliest(name.toLowerCase().replace(/[_-]/g, ""), known);
    const advice = meant ? `did you mean "${meant}"?` : `the options are ${known.join(", ")}`;
    console.warn(`${caller}: the unknown option "${name}" is ignored; ${advice}`);
  }
}

/** @type {(name: string, known: string[]) => string | undefined} */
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

/** @type {(a: string, b: string) => number} returns how many letters must be added, removed or replaced */
function editsBetween(a, b) {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) next.push(Math.min(next[j] + 1, row[j + 1] + 1, row[j] + Number(a[i] !== b[j])));
    row = next;
  }
  return row[b.length];
}
