// The results that the judge expects.

import { isDeepStrictEqual } from "node:util";
import { clock } from "./clock.mjs";
import { readPrompt, readRow } from "./views.mjs";

const minute = 60_000;
const isOpen = ({ status }) => status === "running" || status === "waiting";
const markOf = (question) => question.split(":")[0];

export class Checks {
  /** The details of the first violation of each kind. */
  violations = new Map();
  /** How often things have happened, so that a judge which tests nothing is noticed. */
  counts = {};
  prompts = [];

  #rows = [];
  #commits;
  #samples = []; // the states of the database in the last minute
  #answers = new Map(); // all that have existed, in their order
  #storedMarks = new Set();
  #starts = new Map(); // of tools
  #crashes = [];
  #pages = new WeakMap();

  constructor(world) {
    this.world = world;
  }

  report(kind, details = "") {
    if (this.violations.has(kind)) return;
    this.violations.set(kind, details);
    this.world.note(`VIOLATION: ${kind} ${JSON.stringify(details)}`);
  }

  count(name) {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  /** crashed notes that a process was killed, or has reached the end of its grace period. */
  crashed() {
    this.#crashes.push(clock.now);
  }

  get isIdle() {
    return this.#rows.every(({ exchange }) => exchange.status !== "running");
  }

  /** written compares what a request has changed with what its page showed when the user acted. */
  written({ tab, kind, view, call, began = view, announced = 0 }, rowsBefore, rowsAfter) {
    const [before, after] = [rowsBefore.map(readRow), rowsAfter.map(readRow)];
    const find = (rows, id) => rows.find(({ exchange }) => exchange.id === id)?.exchange;
    this.#remember(after);
    this.#samples.push({ time: clock.now, rows: after }); // a page can load a state that ends before the next sample
    this.count(kind === "Ask" && after.length <= before.length ? "Edit" : kind);
    this.world.note(`${tab.name}: ${kind} commits`);

    const later = Math.max(before.length - after.length, 0);
    if (later > 0) this.count("later questions removed");
    const isAnnounced = kind !== "Ask" || later === announced;
    if (!isAnnounced) this.report("an edit has not announced the questions that it removes", { later, announced });

    for (const { owner, chat, exchange: { id } } of [...before, ...after]) {
      const [old, now] = [find(before, id), find(after, id)];
      if (isDeepStrictEqual(old, now)) continue;

      const shown = (now ? view : began).exchanges.find((each) => each.id === id);
      const isMisplaced = owner !== view.user || chat !== tab.chat;
      if (isMisplaced) this.report("an action has reached another account", { kind, owner });
      else if (!now && !shown) this.report("an action has removed a message that its page did not show", old);
      else if (!now && !matches(shown, old)) {
        this.report("an action has removed an answer that its page did not show in full", { shown, old });
      } else if (old && !shown) this.report("an action has changed an answer that its page did not show", old);
      else if (!call && kind !== "browser tool" && hasUnseenApproval(shown, old)) {
        this.report("an action has ended an answer whose approval its page did not show", { shown, old });
      } else if (!old) this.#checkQuestion(before.filter((row) => row.owner === owner && row.chat === chat), view);
      else if (now && call) this.#checkDecision(kind, call, old, now);
    }
  }

  #checkQuestion(rows, view) {
    const [stored, shown] = [rows.map((row) => row.exchange), view.exchanges].map((list) => list.map(({ id }) => id));
    if (!isDeepStrictEqual(stored, shown)) this.report("the model has got another chat than the page showed");
  }

  #checkDecision(kind, call, old, now) {
    const decide = ([name, state]) => {
      const isDecided = name === call && state === (kind === "Send again" ? "open" : "asks");
      const output = now.calls.find(([each]) => each === call)[1];
      return [name, isDecided ? ({ Approve: "approved", Reject: "rejected" }[kind] ?? output) : state];
    };
    const isExpected = isDeepStrictEqual(old.calls.map(decide), now.calls);
    if (!isExpected) this.report("a decision has had a wrong effect", { old, now });
  }

  /** logged reads a line of the server's output. */
  logged(line) {
    const [, user, tool, input, key] = line.match(/^(\w+) starts (\w+) for (\S+) with the key (\S+)$/) ?? [];
    const isUnexpected = /Error|invalid/i.test(line) && !line.includes("Connection terminated");
    if (isUnexpected) this.report("the server has logged an error", line);
    if (!key) return;

    this.count(tool);
    this.world.note(line);
    const answer = this.#answers.get(markOf(key));
    const name = `${markOf(key)} ${tool} ${input}`;
    const earlier = this.#starts.get(name);
    this.#starts.set(name, { key, time: clock.now });

    const hasKey = [...this.#starts].some(([other, start]) => other !== name && start.key === key);
    const isApproved = answer.approved.has(`sendMail({"to":"${input}"}`);
    if (hasKey) this.report("two calls have the same key", line);
    if (user !== answer.owner) this.report("a tool has run for another user", line);
    if (tool === "sendMail" && !isApproved) this.report("a tool has started without its approval", line);
    if (!earlier) return;

    this.count("tool restarts");
    if (earlier.key !== key) this.report("a call has got another key", line);
    if (!this.#hasCrashedSince(earlier.time)) this.report("a tool has started twice", line);
  }

  #hasCrashedSince(time) {
    return this.#crashes.some((crash) => crash >= time);
  }

  #remember(rows) {
    this.#rows = rows;
    for (const { owner, exchange } of rows) {
      const known = { owner, number: this.#answers.size, since: clock.now, approved: new Set() };
      const answer = this.#answers.get(exchange.id) ?? known;
      this.#answers.set(exchange.id, answer);
      this.#storedMarks.add(markOf(exchange.question));
      for (const [call, state] of exchange.calls) if (state === "approved") answer.approved.add(call);
    }
  }

  /** sample compares all pages with the database. */
  async sample() {
    const { database, tabs } = this.world;
    if (this.#commits !== database.commits) this.#remember((await database.rows()).map(readRow));
    this.#commits = database.commits;
    this.#samples = this.#samples.filter(({ time }) => time > clock.now - minute);
    this.#samples.push({ time: clock.now, rows: this.#rows });

    const marks = this.#rows.map(({ exchange }) => markOf(exchange.question));
    if (new Set(marks).size < marks.length) this.report("a question is stored twice", marks);
    for (const row of this.#rows) this.#checkAnswer(row);
    for (const tab of tabs) this.checkPage(tab);
  }

  #checkAnswer({ restarts, exchange: { id, status, text, calls } }) {
    const { since, approved } = this.#answers.get(id);
    const isInterrupted = restarts > 0 && !this.#hasCrashedSince(since) && !(this.world.outageEnd >= since);
    if (isInterrupted) this.report("a planned stop has interrupted an answer", id);
    if (!text.split(" ").slice(1).every((word, i) => Number(word) === i + 1)) this.report("an answer is garbled", text);
    if (status !== "done") return;

    for (const [call, state] of calls.filter(([name]) => approved.has(name))) {
      const hasStarted = this.#starts.has(`${id} sendMail ${JSON.parse(call.split("(")[1]).to}`);
      const isThisCall = state !== "interrupted"; // an earlier attempt can have made a call with the same input
      if (isThisCall && (!hasStarted || state !== '{"sent":true}')) this.report("an approved tool has not run", call);
    }
  }

  checkPage(tab) {
    const { view } = tab;
    if (!view) return;
    if (!this.#pages.has(tab)) this.#pages.set(tab, { wasRight: clock.now, newest: -1 });
    const page = this.#pages.get(tab);

    const answers = view.exchanges.map(({ id }) => this.#answers.get(id)).filter(Boolean);
    if (answers.some(({ owner }) => owner !== view.user)) this.report("a page shows another account", tab.name);

    const number = this.#answers.get(view.exchanges.at(-1)?.id)?.number ?? page.newest;
    if (number < page.newest) this.report("a replaced answer has returned", tab.name);
    page.newest = number;

    const match = this.#samples.findLast(({ rows }) => sameChat(view.exchanges, this.#chatOf(tab, rows)));
    page.wasRight = Math.max(page.wasRight, match?.time ?? 0);
    const isSilent = clock.now - page.wasRight > minute && !view.warning;
    if (isSilent) this.report("a page has differed for a minute without saying so", { tab: tab.name, view });

    this.#checkDraft(tab, view);
  }

  #checkDraft(tab, view) {
    const { asked } = tab;
    if (!asked || !tab.isReady) return;
    tab.asked = undefined;
    if (this.#storedMarks.has(markOf(asked.view.draft))) return;

    this.count("returned");
    const isKept = view.draft === asked.view.draft && view.photo === asked.view.photo;
    if (!isKept) this.report("a failed question has left the form", { tab: tab.name, view });
    if (!view.alert && tab.lastClick === asked) this.report("a question has failed silently", tab.name);
  }

  #chatOf(tab, rows = this.#rows) {
    const user = (tab.user ??= tab.view.user);
    return rows.filter(({ owner, chat }) => owner === user && chat === tab.chat).map(({ exchange }) => exchange);
  }

  isCurrent(tab) {
    return isDeepStrictEqual(tab.view.exchanges, this.#chatOf(tab)) && !tab.view.warning;
  }

  /** checkCalmPage is for a tab whose user is logged in, long after the last fault. */
  checkCalmPage(tab) {
    const { exchanges, warning, alert } = tab.view;
    const stored = this.#chatOf(tab);
    const hasFailed = ["failed", "truncated", "filtered"].includes(stored.at(-1)?.status);

    if (!isDeepStrictEqual(exchanges, stored)) this.report("a page differs in the end", { exchanges, stored });
    if (warning) this.report("a page still warns in the end", warning);
    if (hasFailed && !alert) this.report("a failed answer sets no error", tab.name);
    if (!tab.isReady) this.report("a page is stuck", tab.name);
    if (stored.slice(0, -1).some(isOpen)) this.report("an earlier answer is unfinished", stored);
  }

  /** checkPrompt compares the prompt for a question with the exchanges that its page showed. */
  checkPrompt(question, exchanges) {
    const prompt = this.prompts.map(readPrompt).find((each) => each.at(-1).question === question)?.slice(0, -1);
    const shown = exchanges.map(({ question, photos, text = "", calls = [] }) => {
      return { question, photos, text, results: calls.length };
    });
    if (!isDeepStrictEqual(prompt, shown)) this.report("the next prompt differs from the page", { prompt, shown });
  }
}

/** The page shows a question for approval, or no call at all, where the database has an approved mail. */
function hasUnseenApproval(shown, stored) {
  return stored?.calls.some(([name, state], i) => {
    const isApproved = name.startsWith("sendMail") && state === "approved";
    return isApproved && (shown.calls[i]?.[1] ?? "asks") === "asks";
  });
}

function sameChat(shown, stored) {
  return shown.length === stored.length && shown.every((exchange, i) => matches(exchange, stored[i]));
}

/** matches tells whether a page shows everything that a stored exchange has. */
function matches(shown, stored) {
  if (shown.id !== stored.id || shown.status !== stored.status) return false;
  if (stored.status === "running") return shown.text.startsWith(stored.text);
  return isDeepStrictEqual(shown, stored);
}
