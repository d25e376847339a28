// The dialog that shows the effect of an action before it runs.

import { el, must, type Child } from "../dom";
import { drainButton } from "./edges";
import type { Comparison, Overview, Preview } from "./proto";
import { act, show, type Request } from "./show";
import type { Link } from "./link";
import type { State } from "./state";

interface Field {
  name: string;
  label: string;
  value: string;
  options?: string[];
  kind?: "text" | "number" | "area";
}

/** Groups are the old and the new group of a rollout. */
export type Groups = { from: string; to: string };

const previewDelay = 250; // milliseconds after the last key

/** Dialog asks for the arguments of an action, shows its effect, and runs it. */
export class Dialog {
  private readonly box = must<HTMLDialogElement>("#dialog");
  private readonly form = el("form", {});
  private readonly head = el("div");
  private readonly fields = el("div", { class: "fields" });
  private readonly effect = el("div");
  private readonly foot = el("div", { class: "foot" });
  private request: Request = { action: "" };
  private preview: Preview | null = null;
  private outdated = false; // the fields have changed since the preview
  private timer = 0;
  private turn = 0; // only the response to the latest request is shown

  constructor(
    private readonly state: State,
    private readonly link: () => Link | null,
  ) {
    this.form.append(this.head, this.fields, this.effect, this.foot);
    this.box.append(this.form);
    this.form.addEventListener("submit", (event) => {
      event.preventDefault();
      void this.run();
    });
    this.form.addEventListener("input", (event) => this.input(event.target as Element));
    this.foot.addEventListener("click", (event) => (event.target as Element).closest("[data-close]") && this.box.close());
    this.box.addEventListener("close", () => this.turn++);
  }

  /** ask opens the dialog for an action. */
  ask(request: Request): void {
    this.request = request;
    this.preview = null;
    this.fields.replaceChildren(...fieldsOf(request, this.state.overview).map(fieldElement));
    this.open("Loading…", []);
    void this.load();
  }

  /** describe shows a process, and what an operator can do with it. */
  describe(name: string): void {
    const { edges = [], routers = [], presence = [] } = this.state.overview ?? {};
    const edge = edges.find((other) => other.id === name);
    const router = routers.find((other) => other.id === name);
    const role = edge ? "Edge" : router ? "Router" : presence.includes(name) ? "Presence instance" : "Process";
    const { host, version } = edge ?? router ?? {};
    const rows: [string, Child][] = [["Host", host], ["Version", version], ["Group", edge?.group]];
    this.fields.replaceChildren();
    this.open(`${role} ${name}`, [facts(rows.filter(([, value]) => value))]);
    show(this.foot, el("span", { class: "grow" }), act("Log level…", { action: "log_level", node: name }, "button"),
      edge && this.state.overview && drainButton(edge, this.state.overview, "button"), close("Close"));
    this.focus();
  }

  /** compare shows the options in which two groups differ now. */
  async compare({ from, to }: Groups): Promise<void> {
    const turn = ++this.turn;
    this.preview = null;
    this.fields.replaceChildren();
    this.open(`Options of ${from} and ${to}`, [el("p", {}, "Loading…")]);
    show(this.foot, el("span", { class: "grow" }), close("Close"));
    this.focus();

    const content = await this.send<Comparison>("compare", { from, to }).then(
      differences,
      (error: Error) => [el("p", { class: "bad", role: "alert" }, String(error.message))]);
    if (turn === this.turn) show(this.effect, ...content);
  }

  /** close closes the dialog, and ignores the responses that it waits for. */
  close(): void {
    this.box.close();
  }

  private open(title: string, content: Child[]): void {
    show(this.head, el("h2", { id: "dialog-title" }, title));
    show(this.effect, ...content);
    show(this.foot, el("span", { class: "grow" }), close("Cancel"));
    if (!this.box.open) this.box.showModal();
    this.focus();
  }

  // The first field, or a button that changes nothing.
  private focus(): void {
    (this.fields.querySelector<HTMLElement>("input, select, textarea") ?? this.foot.querySelector<HTMLElement>("[data-close]"))?.focus();
  }

  private input(target: Element): void {
    if (target.id === "confirm") return this.showButtons();
    this.turn++;
    this.outdated = true;
    this.showButtons();
    clearTimeout(this.timer);
    this.timer = setTimeout(() => void this.load(), previewDelay);
  }

  private payload(): Request {
    const values = [...new FormData(this.form)].filter(([name]) => name !== "confirm").map(([name, value]) => [name, numbers.has(name) ? Number(value) : String(value)]);
    return { ...this.request, ...Object.fromEntries(values) };
  }

  private async load(): Promise<void> {
    const turn = ++this.turn;
    try {
      const preview = await this.push<Preview>("preview");
      if (turn !== this.turn) return;
      this.preview = preview;
      this.outdated = false;
      this.showPreview(preview);
    } catch (error) {
      if (turn !== this.turn) return;
      this.preview = null;
      if (this.head.textContent === "Loading…") show(this.head, el("h2", { id: "dialog-title" }, titles[this.request.action] ?? "Not possible now"));
      show(this.effect, el("p", { class: "bad", role: "alert" }, String((error as Error).message)));
      this.showButtons();
    }
  }

  private push<T>(event: string, basis?: string): Promise<T> {
    return this.send<T>(event, { ...this.payload(), basis });
  }

  private send<T>(event: string, payload: object): Promise<T> {
    const link = this.link();
    return link ? link.push<T>(event, payload) : Promise.reject(new Error("This page has no connection to Skein."));
  }

  private showPreview({ title, text, rows = [], command, allowed, scope, confirm }: Preview): void {
    show(this.head, el("h2", { id: "dialog-title" }, title));
    show(this.effect,
      text && el("p", {}, text),
      rows.length > 0 && facts(rows),
      !allowed && el("p", { class: "notice" }, "You can see the state, but not change it", scope && ": this needs the scope ", scope && el("code", {}, scope), ". Send this command to a colleague who has it."),
      command && el("div", { class: "command" }, el("code", {}, command), el("button", { type: "button", class: "link", "data-copy": command }, "Copy")),
      allowed && confirm && el("label", { class: "confirm", "data-key": "confirm" }, this.request.action === "end_channels" && "This cannot be undone. ", "Type ", el("b", {}, confirm), " to confirm: ", el("input", { id: "confirm", name: "confirm", autocomplete: "off", spellcheck: "false" })));
    this.showButtons();
  }

  private showButtons(): void {
    const { allowed, button, confirm } = this.preview ?? {};
    const { user } = this.state.session;
    show(this.foot, el("span", { class: "grow soft" }, allowed && user && `Audit log: ${user}`), close(allowed ? "Cancel" : "Close"),
      allowed && el("button", { type: "submit", class: confirm ? "primary danger" : "primary", disabled: !this.confirmed() }, button ?? "Run"));
  }

  // An action runs only with the arguments whose effect the user has seen.
  private confirmed(): boolean {
    const { allowed = false, confirm } = this.preview ?? {};
    return allowed && !this.outdated && (!confirm || this.form.querySelector<HTMLInputElement>("#confirm")?.value === confirm);
  }

  private async run(): Promise<void> {
    if (!this.confirmed()) return;
    const basis = this.preview?.basis;
    this.preview = null; // a second Enter must not repeat the action
    const turn = ++this.turn;
    show(this.foot, el("span", { class: "grow soft" }, "Running…"), close("Close"));
    try {
      const { text } = await this.push<{ text?: string }>("run", basis);
      if (turn !== this.turn) return;
      this.fields.replaceChildren();
      show(this.effect, el("p", { class: "result", role: "status" }, text ?? "Done."));
    } catch (error) {
      if (turn !== this.turn) return;
      show(this.effect, el("p", { class: "bad", role: "alert" }, String((error as Error).message)));
    }
    show(this.foot, el("span", { class: "grow" }), close("Close"));
    this.focus();
  }
}

const numbers = new Set(["minutes", "rate"]);
const titles: Record<string, string> = { publish: "Publish a message", rollout: "Start a rollout", log_level: "Change the log level", trace: "Trace messages" };

// fieldsOf returns the arguments that the user has to enter.
function fieldsOf({ action }: Request, overview: Overview | null): Field[] {
  const minutes: Field = { name: "minutes", label: "Minutes", value: "5", kind: "number" };
  const groups = [...new Set((overview?.edges ?? []).map(({ group }) => group || "blue"))].sort();
  const from = groups.find((group) => group === overview?.rebalancing?.overrides?.choice?.chosen) ?? groups[0] ?? "";
  const to = groups.find((group) => group !== from) ?? "";
  switch (action) {
    case "publish":
      return [{ name: "event", label: "Event", value: "message" }, { name: "payload", label: "Payload, as JSON", value: "{}", kind: "area" }];
    case "rollout":
      return [{ name: "from", label: "From group", value: from, options: groups }, { name: "to", label: "To group", value: to, options: groups }, { name: "rate", label: "Clients per second", value: "100", kind: "number" }];
    case "log_level":
      return [{ name: "level", label: "Level", value: "debug", options: ["debug", "info", "warn", "error"] }, minutes];
    case "trace":
      return [minutes];
    default:
      return [];
  }
}

function fieldElement({ name, label, value, options, kind = "text" }: Field): HTMLElement {
  const input = options
    ? el("select", { name }, ...options.map((option) => el("option", { selected: option === value }, option)))
    : kind === "area" ? el("textarea", { name, rows: 3, spellcheck: "false" }, value) : el("input", { name, type: kind, value, min: kind === "number" && 1, step: kind === "number" && "any", autocomplete: "off" });
  return el("label", {}, el("span", {}, label), input);
}

function differences({ summary, lines = [], omitted }: Comparison): Child[] {
  return [
    el("p", {}, summary),
    lines.length > 0 && el("ul", {}, ...lines.map((line) => el("li", {}, el("code", {}, line)))),
    omitted && el("p", {}, omitted),
  ];
}

function facts(rows: [string, Child][]): HTMLElement {
  return el("dl", {}, ...rows.flatMap(([name, value]) => [el("dt", {}, name), el("dd", {}, value)]));
}

function close(label: string): HTMLButtonElement {
  return el("button", { type: "button", class: "button", "data-close": "", "data-key": "close" }, label);
}

