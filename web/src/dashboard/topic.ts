// The page of a topic: its receivers, its messages, and the users in it.

import type { Channel } from "phoenix";
import { el, svg, type Child } from "../dom";
import { path } from "./charts";
import { bytes, clock, count, counted, minute, missing, sentence, visible } from "./format";
import { reasonOf, type Link } from "./link";
import { userLink } from "./lists";
import type { Receiver, TailMessage, TopicInfo } from "./proto";
import { act, id, show } from "./show";

const maxMessages = 50;
const drawEvery = 250; // milliseconds; a busy topic has many messages
const rowHeight = 44; // two lines of text
const maxLabel = 12; // longer names of routers would cover the lines; the headline has them, too

const reasons: Record<string, string> = {
  TRACE_REASON_INTEREST: "This edge has clients in the topic.",
  TRACE_REASON_FLOOD: "This edge receives all messages until the router knows its topics.",
  TRACE_REASON_SUBSCRIPTION: "A backend subscribes to the topic at this router.",
  TRACE_REASON_MISSED: "This edge misses the message, because the router does not know of its clients yet.",
};

/** TopicPage shows one topic until it is closed. */
export class TopicPage {
  private channel: Channel;
  private info: TopicInfo | null = null;
  private problem = "";
  private loadedAt = 0;
  private messages: (TailMessage & { number: number })[] = [];
  private readonly events = new Map<string, number>();
  private readonly hidden = new Set<string>();
  private received = 0;
  private skipped = 0;
  private paused = false;
  private interrupted = ""; // why no messages arrive
  private payloads = true;
  private timer = 0;
  private filter = "";

  private readonly first = el("section", { class: "first topic" });
  private readonly receivers = el("section", { "aria-labelledby": "receivers-title" });
  private readonly tail = el("section", { class: "tail", "aria-labelledby": "tail-title" });
  private readonly presences = el("aside", { "aria-labelledby": "presences-title" });
  private readonly search = el("input", { type: "search", placeholder: "Find a user", "aria-label": "Find a user in this topic", autocomplete: "off" });
  private readonly list = el("div");

  constructor(
    box: Element,
    private readonly link: Link,
    private readonly topic: string,
  ) {
    this.presences.append(el("div", { class: "head" }), this.search, this.list);
    box.replaceChildren(this.first, el("div", { class: "columns" }, el("div", {}, this.receivers, this.tail), this.presences));
    this.search.addEventListener("input", () => {
      this.filter = this.search.value.trim().toLowerCase();
      this.update();
    });
    box.addEventListener("click", this.click);
    this.channel = this.join();
    this.update();
  }

  /** close leaves the topic. */
  close(): void {
    clearTimeout(this.timer);
    this.first.parentElement?.removeEventListener("click", this.click);
    this.channel.leave();
  }

  /** update shows the current state. */
  update(): void {
    const { info, topic, problem } = this;
    document.title = `${visible(topic)} – Skein`;
    const owner = info?.trace?.owner;
    const edges = info?.trace?.receivers?.filter(({ channels }) => Number(channels ?? 0) > 0).length ?? 0;
    const online = info?.presence ? `${counted(Number(info.count?.keys ?? 0), "user")} online. ` : "";
    show(this.first, hash(), el("h1", { class: "id" }, topic),
      el("p", { class: "side" }),
      el("p", { class: "detail" }, problem ? el("span", { class: "bad", role: "alert" }, problem) : !info ? "Loading…" : [online, `${counted(edges, "edge")} ${edges === 1 ? "has" : "have"} clients in this topic. `, owner ? `Router ${owner} orders its messages.` : ""].join("")),
      el("p", { class: "buttons" }, act("Trace…", { action: "trace", topic }, "button"), act("End all channels…", { action: "end_channels", topic }, "button"), act("Publish…", { action: "publish", topic }, "button")));
    if (!info) return;
    show(this.receivers, ...this.drawReceivers(info));
    show(this.tail, ...this.drawTail(info));
    this.drawPresences(info);
  }

  private join(): Channel {
    const channel = this.link.channel(`topic:${this.topic}`);
    channel.on("stale", (message) => {
      this.interrupted = reasonOf(message);
      this.update();
    });
    channel.on("message", (message) => this.add(message as TailMessage));
    channel.join()
      .receive("ok", (reply) => {
        this.info = reply as TopicInfo;
        this.problem = "";
        this.loadedAt = Date.now();
        this.update();
      })
      .receive("error", (reply) => {
        const info = reply as TopicInfo;
        if (info.trace) { // the user sees the topic, but not its messages
          this.info = info;
          this.loadedAt = Date.now();
          channel.leave();
        } else this.problem = reasonOf(reply);
        this.update();
      });
    return channel;
  }

  private add(message: TailMessage): void {
    this.interrupted = "";
    this.received++;
    this.skipped += message.skipped ?? 0;
    this.events.set(message.event, (this.events.get(message.event) ?? 0) + 1);
    if (this.paused) return;
    this.messages.unshift({ ...message, number: this.received });
    this.messages.length = Math.min(this.messages.length, maxMessages);
    this.timer ||= setTimeout(() => {
      this.timer = 0;
      this.update();
    }, drawEvery);
  }

  private readonly click = (event: Event): void => {
    const { dataset } = (event.target as Element).closest<HTMLElement>("[data-do]") ?? {};
    if (!dataset) return;
    const { do: what, event: name = "" } = dataset;
    if (what === "refresh") {
      this.channel.leave();
      this.channel = this.join();
    }
    if (what === "pause") this.paused = !this.paused;
    if (what === "payloads") this.payloads = !this.payloads;
    if (what === "event" && !this.hidden.delete(name)) this.hidden.add(name);
    this.update();
  };

  private drawReceivers({ trace }: TopicInfo): Child[] {
    const receivers = trace?.receivers ?? [];
    const head = el("div", { class: "head" }, el("h2", { id: "receivers-title" }, "Receivers of a message"), el("p", { class: "soft" }, `As of ${clock(this.loadedAt)}.`),
      el("div", { class: "tools" }, el("button", { type: "button", class: "link", "data-do": "refresh" }, "Refresh")));
    if (receivers.length === 0) return [head, el("p", { class: "more" }, "No client and no backend subscribes to this topic.")];
    return [head, el("div", { class: "receivers" }, routes(trace?.owner ?? "", receivers), el("table", {},
      el("caption", { class: "hidden" }, "Receivers"),
      el("tbody", {}, ...receivers.map(({ id: name, reason = "", channels, problem }) => el("tr", { "data-key": `${name} ${reason}` },
        el("th", { scope: "row" }, id(name)),
        el("td", { class: "number" }, reason === "TRACE_REASON_SUBSCRIPTION" ? "" : problem ? missing : counted(Number(channels ?? 0), "channel")),
        el("td", { class: reason === "TRACE_REASON_MISSED" ? "bad" : "soft" }, problem || reasons[reason] || ""))))))];
  }

  private drawTail({ tail }: TopicInfo): Child[] {
    const title = el("h2", { id: "tail-title" }, "Live messages");
    if (tail) return [el("div", { class: "head" }, title), el("p", { class: "more" }, sentence(tail))];
    const button = (what: string, text: string, pressed: boolean) => el("button", { type: "button", class: "button", "data-do": what, "aria-pressed": String(pressed) }, text);
    const chips = [...this.events].sort(([a], [b]) => a.localeCompare(b)).slice(0, 12).map(([name, total]) =>
      el("button", { type: "button", class: "chip", "data-key": name, "data-do": "event", "data-event": name, "aria-pressed": String(!this.hidden.has(name)) }, name, " ", el("span", { class: "soft" }, count(total))));
    const shown = this.messages.filter(({ event }) => !this.hidden.has(event));
    return [
      el("div", { class: "head" }, title, el("div", { class: "chips" }, ...chips), el("div", { class: "tools" }, button("payloads", "Hide payloads", !this.payloads), button("pause", "Pause", this.paused))),
      this.interrupted && el("p", { class: "bad" }, this.interrupted),
      this.skipped > 0 && el("p", { class: "more" }, `${counted(this.skipped, "message")} not shown: the page receives at most 50 per second.`),
      shown.length === 0 ? el("p", { class: "more" }, this.received ? "No message matches." : "Messages appear here when they are published.") : el("table", {},
        el("thead", {}, el("tr", {}, ...["Time", "Event", "Payload", "Size"].map((name) => el("th", { scope: "col", class: name === "Size" ? "number" : "" }, name)))),
        el("tbody", {}, ...shown.map((message) => el("tr", { "data-key": message.number },
          el("td", { class: "soft" }, time(message.time)), el("td", {}, el("b", {}, message.event)), el("td", { class: "payload" }, this.payloads ? message.payload : "…"), el("td", { class: "number soft" }, bytes(message.bytes)))))),
    ];
  }

  private drawPresences({ presence, presences = [], count: total }: TopicInfo): void {
    const [head] = this.presences.children;
    if (head) show(head, el("h2", { id: "presences-title" }, "Online"), el("p", { class: "soft" }, presence && `${counted(Number(total?.keys ?? 0), "user")}, ${counted(Number(total?.presences ?? 0), "channel")}`));
    this.search.hidden = !presence || presences.length < 10;
    const shown = presences.filter(({ key }) => key.toLowerCase().includes(this.filter));
    const more = Number(total?.keys ?? 0) - presences.length;
    show(this.list, !presence ? el("p", { class: "more" }, "This topic has no presence list.") : presences.length === 0 ? el("p", { class: "more" }, "No user is online.") : el("table", {},
      el("thead", {}, el("tr", {}, el("th", { scope: "col" }, "User"), el("th", { scope: "col", class: "number" }, "Channels"), el("th", { scope: "col", class: "number" }, "Since"))),
      el("tbody", {}, ...shown.map(({ key, devices, since }) => el("tr", { "data-key": key }, el("td", {}, id(key, userLink(key))), el("td", { class: "number" }, count(devices ?? 1)), el("td", { class: "number" }, minute(since)))))),
      more > 0 && el("p", { class: "more" }, `${counted(more, "more user")}`));
  }
}

// routes draws the way of a message to the owner, and from there to each row of the table.
function routes(owner: string, receivers: Receiver[]): SVGSVGElement {
  const height = rowHeight * receivers.length;
  const middle = height / 2;
  return svg("svg", { class: "routes", viewBox: `0 0 250 ${height}`, width: 250, height, role: "img", "aria-label": `Router ${owner} sends each message to these receivers:` },
    svg("text", { x: 4, y: middle - 10 }, "message"), path(`M4 ${middle}H140`, "route in"), svg("circle", { cx: 6, cy: middle, r: 3.5, class: "start" }),
    ...receivers.map(({ reason }, i) => {
      const y = rowHeight * (i + 0.5);
      const kind = reason === "TRACE_REASON_MISSED" ? "route missed" : reason === "TRACE_REASON_SUBSCRIPTION" ? "route backend" : "route";
      return svg("g", {}, path(`M140 ${middle}C190 ${middle} 185 ${y} 236 ${y}`, kind), svg("circle", { cx: 240, cy: y, r: 4, class: "end" }));
    }),
    svg("circle", { cx: 140, cy: middle, r: 9, class: "owner" }), svg("text", { x: 140, y: middle - 16, class: "name", "text-anchor": "middle" }, owner.length > maxLabel ? "router" : owner));
}

function hash(): SVGSVGElement {
  return svg("svg", { class: "mood topic", viewBox: "0 0 32 32", role: "img", "aria-label": "Topic" }, path("M12 5L9 27M23 5L20 27M5 12H28M4 20H27", ""));
}

function time(value: string): string {
  return `${clock(value)}.${String(new Date(value).getMilliseconds()).padStart(3, "0")}`;
}

