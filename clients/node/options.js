// Warns of misspelled options, which plain JavaScript would ignore. An error would break applications that work.

import console from "node:console";

const message = [
  "idempotencyKey", "excludeConnectionId", "excludeUser", "skipHistory", "latestKey", "traceparent", "tracestate",
];

/** The options of the constructor and of each method. Those within tls belong to Node. */
const known = {
  Client: ["tls", "apiKey", "insecure", "timeout", "failureTimeout", "allowDuplicates"],
  publish: message,
  publishBatch: ["topic", "event", "payload", ...message],
  subscribe: ["topics", "since", "signal", "onSubscribed", "onInterrupted", "onGap"],
  watchPresences: ["signal", "onInterrupted"],
  history: ["since", "limit"],
  disconnect: ["user", "connectionId", "reason"],
  closeChannels: ["user", "connectionId", "allUsers", "reason"],
};

/**
 * Names that are no mistake: OpenTelemetry injects baggage, and a received message can be published again.
 * @type {Record<string, string[] | undefined>}
 */
const harmless = { publish: ["baggage"], publishBatch: ["baggage", "cursor", "published"] };

const MAX_WARNINGS = 100; // data that is passed as options can have any number of names
/** @type {Set<string>} */
const warned = new Set();

/**
 * checkOptions warns once of each name that a method does not know.
 * @param {keyof typeof known} method
 * @param {unknown} options
 * @returns {void}
 */
export function checkOptions(method, options) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) return;
  const names = known[method];
  for (const name of Object.keys(options)) {
    if (names.includes(name) || harmless[method]?.includes(name)) continue;
    if (warned.has(name) || warned.size >= MAX_WARNINGS) continue;
    warned.add(name);
    const similar = closest(name, names).map((option) => `"${option}"`).join(" or ");
    const advice = similar ? `did you mean ${similar}?` : `it accepts ${names.join(", ")}`;
    console.warn(`@skein-mesh/server: ${method} ignores the unknown option ${JSON.stringify(name)}; ${advice}`);
  }
}

/**
 * closest returns the options that differ from a name by the fewest typos, or else those that share a part with it.
 * @param {string} name
 * @param {string[]} options
 * @returns {string[]}
 */
function closest(name, options) {
  const given = name.toLowerCase().replace(/[_-]/g, "");
  const typos = options.map((option) => distance(given, option.toLowerCase()));
  const fewest = Math.min(...typos);
  if (fewest <= Math.ceil(given.length / 4)) return options.filter((_, i) => typos[i] === fewest);
  return options.filter((option) => {
    const lower = option.toLowerCase();
    return given.includes(lower) || (given.length > 1 && lower.includes(given));
  });
}

/**
 * distance counts the letters to add, remove, replace or swap with their neighbor, to turn a into b.
 * @param {string} a
 * @param {string} b
 * @returns {number}
 */
function distance(a, b) {
  const rows = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const above = rows[i - 1];
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      row[j] = Math.min(above[j] + 1, row[j - 1] + 1, above[j - 1] + Number(a[i - 1] !== b[j - 1]));
      const swapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (swapped) row[j] = Math.min(row[j], rows[i - 2][j - 2] + 1);
    }
    rows.push(row);
  }
  return rows[a.length][b.length];
}
