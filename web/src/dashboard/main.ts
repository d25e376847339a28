// The dashboard: one page for the fleet, one for a topic, and one for a user.

import "./dashboard.css";
import { decoded, must, skipLink } from "../dom";
import { theme } from "../theme";
import { Dialog, type Groups } from "./dialog";
import { FleetPage } from "./fleet";
import { clock, duration } from "./format";
import { Link, loadSession } from "./link";
import { restorePlace, showLogin } from "./login";
import type { Session } from "./proto";
import { Search } from "./search";
import { act, show, type Request } from "./show";
import { State } from "./state";
import { TopicPage } from "./topic";
import { UserPage } from "./user";

interface Page {
  update(): void;
  tick?(): void;
  close?(): void;
}

const main = must<HTMLElement>("main");
const live = must<HTMLElement>("#live");
const sessionRetry = 2000;

const state = new State();
let link: Link | null = null;
let page: Page | null = null;
const dialog = new Dialog(state, () => link);

theme(must<HTMLButtonElement>("#theme"));
new Search(() => link, (process) => dialog.describe(process));

/** start loads the session, and connects if the user is logged in. */
async function start(): Promise<void> {
  const session = await loadSession().catch(() => null);
  if (!session) {
    setTimeout(() => void start(), sessionRetry);
    return;
  }
  if (!session.token) return logIn(session);
  state.session = session;
  showSession(session);
  link = new Link(state, update, logIn);
  open();
  link.start();
}

function logIn(session: Session): void {
  link?.stop();
  link = null;
  dialog.close();
  page?.close?.();
  page = null;
  document.body.dataset.session = "none";
  showLogin(main, session, () => location.reload());
}

function showSession({ user = "", scopes = [], fleet = "", login, demo }: Session): void {
  document.body.dataset.session = "open";
  must("#fleet").textContent = fleet === "skein" ? "" : fleet; // the default name would repeat the logo
  must("#user").textContent = user && `${user}${scopes.every((scope) => scope === "inspect" || scope === "subscribe") ? ", read only" : ""}`;
  must<HTMLElement>("#demo").hidden = !demo;
  must<HTMLElement>("#logout").hidden = login === "none";
}

/** open shows the page that the URL names. */
function open(): void {
  if (!link) return;
  const [, kind = "", ...rest] = location.hash.split("/");
  const name = decoded(rest.join("/"));
  page?.close?.();
  if (kind === "topic" && name) page = new TopicPage(main, link, state, name);
  else if (kind === "user" && name) page = new UserPage(main, link, state, name);
  else page = new FleetPage(main, state);
  update();
  scrollTo(0, 0);
}

function update(): void {
  act.enabled = state.live;
  page?.update();
  showLive();
}

function showLive(): void {
  const { overview } = state;
  const age = duration((Date.now() - state.staleSince) / 1000);
  document.body.dataset.link = state.link;
  live.dataset.state = state.link === "lost" ? "lost" : state.live ? "live" : overview ? "stale" : "connecting";
  const text = { lost: "no connection", live: "live", stale: `${age} old`, connecting: "connecting" }[live.dataset.state] ?? "";
  show(live, text, " ", overview ? clock(overview.time) : "");
  must("#source").textContent = overview ? `Reported by ${overview.instance ?? "presence"}` : "";
  must("#version").textContent = overview?.version ? `Skein ${overview.version}` : "";
}

document.addEventListener("click", (event) => {
  const buttons = "[data-act], [data-compare], [data-process], [data-copy], [data-retry]";
  const { dataset } = (event.target as Element).closest<HTMLElement>(buttons) ?? {};
  if (!dataset) return;
  if (dataset.act) dialog.ask(JSON.parse(dataset.act) as Request);
  if (dataset.compare) void dialog.compare(JSON.parse(dataset.compare) as Groups);
  if (dataset.process) dialog.describe(dataset.process);
  if (dataset.copy) void navigator.clipboard.writeText(dataset.copy).then(() => must("#copied").textContent = "Copied.");
  if (dataset.retry !== undefined) link?.retry();
});
must("#logout").addEventListener("click", () => void fetch("/dashboard/logout", { method: "POST" }).then(() => location.reload()));
addEventListener("hashchange", open);
skipLink(main);
setInterval(() => {
  const wasLive = state.live;
  state.tick(Date.now());
  if (wasLive && !state.live) return update(); // the buttons are disabled now
  if (state.live) return;
  page?.tick?.();
  showLive();
}, 1000);
restorePlace();
void start();
