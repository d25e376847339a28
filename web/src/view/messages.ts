// The list of messages, and the line with the names of users who are typing.

import { el, hue } from "../dom";
import { initials, type Person } from "../identity";
import { emojis, type Delivery, type Message } from "../room";
import type { Entry } from "../scrollback";

/** Actions are the functions of the buttons of a message. */
export interface Actions {
  react(message: string, emoji: string): void;
  retry(message: Message): void;
}

const maxShown = 300;
const groupWithin = 120_000;
const typingShown = 3000;

/** Messages shows a room's messages. */
export class Messages {
  private readonly rows = new Map<string, HTMLElement>();
  private readonly typists = new Map<string, { person: Person; timer: number }>();
  private last: Message | null = null;
  private following = true;

  constructor(
    private readonly list: HTMLElement,
    private readonly typingLine: HTMLElement,
    private readonly me: () => Person,
    private readonly actions: Actions,
  ) {
    // The keyboard of a phone makes the list smaller. Keep its end visible.
    this.box.addEventListener("scroll", () => (this.following = this.isAtEnd()));
    new ResizeObserver(() => this.following && this.toEnd()).observe(this.box);
  }

  /** reset shows the stored messages of a room. */
  reset(remembered: Entry[]): void {
    this.rows.clear();
    this.typists.forEach(({ timer }) => clearTimeout(timer));
    this.typists.clear();
    this.showTyping();
    this.last = null;
    this.list.replaceChildren();
    remembered.forEach((entry) => this.add(entry));
    if (this.rows.size > 0) this.note("earlier messages in this tab");
    this.toEnd();
  }

  /** note shows a line between two messages. */
  note(text: string): void {
    if (this.list.lastElementChild?.textContent === text) return;
    const atEnd = this.isAtEnd();
    this.list.append(el("li", { class: "divider" }, text));
    this.last = null;
    if (atEnd) this.toEnd();
  }

  /** has reports whether a message is already shown. */
  has(id: string): boolean {
    return this.rows.has(id);
  }

  /** add shows a gap, or a message that is not shown yet. */
  add(message: Entry): void {
    if (message === "gap") return this.note("messages may be missing here");
    if (this.rows.has(message.id)) return;
    this.stopTyping(message.from.id);
    const atEnd = this.isAtEnd();
    const row = this.row(message);
    this.rows.set(message.id, row);
    this.list.append(row);
    this.last = message;
    this.trim();
    if (atEnd || message.from.id === this.me().id) this.toEnd();
  }

  /** delivery shows the state of a message from this tab. */
  delivery(message: Message, delivery: Delivery, milliseconds: number | null): void {
    const row = this.rows.get(message.id);
    const note = row?.querySelector<HTMLElement>(".note");
    if (!row || !note) return;
    row.dataset.delivery = delivery;
    if (delivery === "failed" || delivery === "unconfirmed") {
      const again = el("button", { type: "button", class: "link", click: () => this.actions.retry(message) }, "try again");
      note.replaceChildren(delivery === "failed" ? "not delivered · " : "not confirmed · ", again);
      return;
    }
    const delivered = milliseconds === null ? "delivered" : `delivered in ${duration(milliseconds)}`;
    note.textContent = delivery === "sending" ? "sending…" : delivered;
  }

  /** react adds a reaction to the counts below a message. */
  react(id: string, emoji: string, person: Person): void {
    const row = this.rows.get(id);
    const chips = row?.querySelector<HTMLElement>(".reactions");
    if (!chips) return;
    const atEnd = this.isAtEnd();
    let chip = [...chips.children].find((child) => (child as HTMLElement).dataset.emoji === emoji) as HTMLElement | undefined;
    if (!chip) {
      chip = el("button", { type: "button", class: "chip", click: () => this.actions.react(id, emoji) });
      chip.dataset.emoji = emoji;
      chip.dataset.names = "[]";
      chips.append(chip);
    }
    const names = new Set(JSON.parse(chip.dataset.names ?? "[]") as string[]).add(person.name);
    chip.dataset.names = JSON.stringify([...names].slice(0, 50));
    chip.textContent = `${emoji} ${names.size}`;
    chip.title = [...names].join(", ");
    chip.setAttribute("aria-label", `${emoji} from ${[...names].join(", ")}. Click to add yours`);
    if (atEnd) this.toEnd();
  }

  /** typing shows for a moment that a person types. */
  typing(person: Person): void {
    clearTimeout(this.typists.get(person.id)?.timer);
    this.typists.set(person.id, { person, timer: setTimeout(() => this.stopTyping(person.id), typingShown) });
    this.showTyping();
  }

  private stopTyping(id: string): void {
    clearTimeout(this.typists.get(id)?.timer);
    if (this.typists.delete(id)) this.showTyping();
  }

  private showTyping(): void {
    const names = [...this.typists.values()].map(({ person }) => person.name);
    const who = names.length > 3 ? "Several people" : new Intl.ListFormat("en").format(names);
    this.typingLine.textContent = names.length === 0 ? "" : `${who} ${names.length === 1 ? "is" : "are"} typing…`;
  }

  private row(message: Message): HTMLElement {
    const own = message.from.id === this.me().id;
    const grouped = this.last?.from.id === message.from.id && this.last.from.name === message.from.name && message.at - this.last.at < groupWithin;
    const time = new Date(message.at);
    const row = el("li", { class: own ? "message own" : "message" });
    if (grouped) row.classList.add("grouped");
    hue(row, message.from.hue);
    row.append(
      el("span", { class: "badge", "aria-hidden": "true" }, initials(message.from.name)),
      el("div", { class: "body" },
        el("p", { class: "who" }, el("b", {}, own ? `${message.from.name} (you)` : message.from.name),
          el("time", { datetime: time.toISOString() }, time.toLocaleTimeString([], { hour: "2-digit", minute: "2-digit" }))),
        el("div", { class: "line" }, el("p", { class: "text", dir: "auto" }, message.text), this.palette(message)),
        el("div", { class: "foot" },
          el("div", { class: "reactions" }),
          el("p", { class: "note" }, own || message.from.edge === "" ? "" : `sent from ${message.from.edge}`))),
    );
    return row;
  }

  private palette(message: Message): HTMLElement {
    const buttons = emojis.map((emoji) =>
      el("button", { type: "button", "aria-label": `React with ${emoji}`, click: () => this.actions.react(message.id, emoji) }, emoji));
    return el("div", { class: "palette", role: "group", "aria-label": "Reactions" }, ...buttons);
  }

  private trim(): void {
    while (this.rows.size > maxShown) {
      const [oldest] = this.rows.keys();
      this.rows.get(oldest as string)?.remove();
      this.rows.delete(oldest as string);
    }
  }

  private get box(): HTMLElement {
    return this.list.parentElement as HTMLElement;
  }

  private isAtEnd(): boolean {
    return this.box.scrollHeight - this.box.scrollTop - this.box.clientHeight < 80;
  }

  private toEnd(): void {
    this.box.scrollTop = this.box.scrollHeight;
  }
}

/** duration formats milliseconds with a suitable number of digits. */
export function duration(milliseconds: number): string {
  if (milliseconds < 10) return `${milliseconds.toFixed(1)} ms`;
  return milliseconds < 1000 ? `${Math.round(milliseconds)} ms` : `${(milliseconds / 1000).toFixed(1)} s`;
}
