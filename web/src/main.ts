// The demo page. This file connects the socket, the room and the views.

import "./style.css";
import { Connection, settingsProblem, type Origin, type State } from "./connection";
import { decoded, el, hue, must, skipLink } from "./dom";
import { clip, initials, me, rename, type Person } from "./identity";
import { maxMessage, Room, type Delivery, type Message } from "./room";
import { bookmark, recall, remember, saveBookmark, saveDelivery } from "./scrollback";
import { theme } from "./theme";
import { MeshMap } from "./view/map";
import { duration, Messages } from "./view/messages";
import { showPeople } from "./view/people";
import { Trips } from "./view/trips";
import { WireView } from "./view/wire";
import { Wire } from "./wire";

const suggested = ["lobby", "loom", "attic"];
const probes = 100;
const probeEvery = 10; // milliseconds

class Page {
  private person = me();
  private room: Room | null = null;
  private readonly own = new Map<string, Message>();
  private readonly edges = new Set<string>(); // of the users that this tab has seen
  private origin: Origin | null = null;
  private missed = 0;
  private state: State = "connecting";
  private outside = false; // the socket may be open, but not the channel of the room
  private setting = ""; // that keeps this page out of its room
  private readonly wireView = new WireView();
  private readonly trips = new Trips();
  private readonly map = new MeshMap();
  private readonly messages = new Messages(must("#messages"), must("#typing"), () => this.person, {
    react: (message, emoji) => this.room?.react(message, emoji),
    retry: (message) => {
      if (this.room?.closed) this.enter();
      this.room?.resend(message);
    },
  });
  private readonly wire = new Wire((frame) => {
    this.wireView.add(frame);
    if (frame.kind === "heartbeat" && frame.after !== null) must("#latency").textContent = duration(frame.after);
  });
  private readonly connection = new Connection(this.wire, {
    state: (state) => this.showState(state),
    origin: (origin) => {
      this.origin = origin;
      must<HTMLElement>("#dashboard").hidden = !origin.dashboard;
      this.showEdge(this.person.edge);
    },
    topicsChanged: () => this.enter({ resumes: false }), // a position in another topic means nothing
  });

  start(): void {
    this.wireControls();
    this.showPerson();
    this.enter();
    this.connection.start();
    addEventListener("hashchange", () => roomOf(location.hash) !== this.room?.name && this.enter());
  }

  private enter({ resumes = true } = {}): void {
    const name = roomOf(location.hash);
    this.saveBookmark();
    this.room?.leave();
    document.title = `#${name} · Skein`;
    must("#room-name").textContent = name;
    this.showRooms(name);
    this.own.clear();
    this.showStored(name);
    this.missed = 0;
    this.room = new Room(this.connection.socket, name, this.person, resumes ? bookmark(name) : null, {
      joined: (problem) => this.showJoined(problem),
      closed: () => this.showClosed(),
      edge: (edge) => this.showEdge(edge),
      message: (message, missed) => this.add(name, message, missed),
      resumed: () => this.showMissed(),
      gap: () => {
        this.messages.add("gap");
        remember(name, "gap");
      },
      delivery: (id, delivery, milliseconds) => {
        saveDelivery(name, id, delivery);
        this.showDelivery(id, delivery, milliseconds);
      },
      typing: (person) => this.messages.typing(person),
      reaction: (message, emoji, person) => this.messages.react(message, emoji, person),
      people: (people) => this.showMesh(name, people),
      unlisted: () => this.showRemoval("the list of people"),
      crossed: (person) => this.map.pulse(person),
      trip: (milliseconds) => this.trips.add(milliseconds),
    });
    this.room.join();
  }

  private showStored(room: string): void {
    const stored = recall(room);
    this.messages.reset(stored);
    for (const message of stored) {
      if (message === "gap" || !message.delivery) continue;
      this.own.set(message.id, message);
      // The reply went to an earlier channel. The history still confirms the message if it has arrived.
      this.showDelivery(message.id, message.delivery === "sending" ? "unconfirmed" : message.delivery, null);
    }
  }

  private showDelivery(id: string, delivery: Delivery, milliseconds: number | null): void {
    const message = this.own.get(id);
    if (message) this.messages.delivery(message, delivery, milliseconds);
  }

  private add(room: string, message: Message, missed: boolean): void {
    if (this.messages.has(message.id)) return;
    if (missed) this.missed++;
    if (message.from.id === this.person.id) this.own.set(message.id, message);
    this.messages.add(message);
    remember(room, message);
  }

  private showMissed(): void {
    if (this.missed > 0) this.messages.note(this.missed === 1 ? "1 missed message recovered" : `${this.missed} missed messages recovered`);
    this.missed = 0;
  }

  // The room continues there after a reload, or when the user opens it again.
  private saveBookmark(): void {
    if (this.room) saveBookmark(this.room.name, this.room.cursor);
  }

  private wireControls(): void {
    theme(must("#theme"));
    const input = must<HTMLTextAreaElement>("#text");
    input.maxLength = maxMessage;
    skipLink(input);
    const send = () => {
      const text = input.value.trim();
      if (text === "") return;
      this.room?.say(text);
      input.value = "";
      input.focus();
    };
    must("#composer").addEventListener("submit", (event) => {
      event.preventDefault();
      send();
    });
    input.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
      event.preventDefault();
      send();
    });
    input.addEventListener("input", () => this.room?.typing());
    must<HTMLInputElement>("#name").addEventListener("change", (event) => this.rename(event.target as HTMLInputElement));
    must("#rooms-form").addEventListener("submit", (event) => {
      event.preventDefault();
      const field = must<HTMLInputElement>("#room-input");
      if (field.value.trim() !== "") location.hash = encodeURIComponent(field.value.trim().replace(/^#/, ""));
      field.value = "";
    });
    for (const button of document.querySelectorAll(".open-tab")) {
      button.addEventListener("click", () => open(location.href, "_blank", "noopener"));
    }
    must("#probe").addEventListener("click", () => this.probe());
    for (const tab of document.querySelectorAll<HTMLButtonElement>("#views button")) {
      tab.addEventListener("click", () => show(tab));
    }
    addEventListener("pagehide", () => this.saveBookmark());
  }

  private probe(): void {
    const button = must<HTMLButtonElement>("#probe");
    let left = probes;
    button.disabled = true;
    const timer = setInterval(() => {
      this.room?.probe();
      if (--left > 0) return;
      clearInterval(timer);
      button.disabled = false;
    }, probeEvery);
  }

  private rename(field: HTMLInputElement): void {
    this.become(rename(this.person, field.value));
  }

  private become(person: Person): void {
    this.person = person;
    this.showPerson();
    this.room?.introduce(person);
  }

  private showPerson(): void {
    must<HTMLInputElement>("#name").value = this.person.name;
    const badge = must<HTMLElement>("#badge");
    badge.textContent = initials(this.person.name);
    hue(must<HTMLElement>("#composer"), this.person.hue);
  }

  private showMesh(room: string, people: Person[] | null): void {
    showPeople(must("#people"), must("#people-count"), people);
    this.map.show(room, people ?? [this.person]);
    for (const { edge } of people ?? [this.person]) if (edge !== "") this.edges.add(edge);
    document.body.classList.toggle("fleet", this.edges.size > 1);
  }

  private showRooms(current: string): void {
    const names = suggested.includes(current) ? suggested : [...suggested, current];
    must("#rooms").replaceChildren(...names.map((name) =>
      el("li", {}, el("a", { href: `#${encodeURIComponent(name)}`, "aria-current": name === current && "page" }, name))));
  }

  private showState(state: State): void {
    this.state = state;
    this.showStatus();
    if (state === "open") return;
    must("#latency").textContent = "";
    this.showEdge(""); // the next socket may reach another edge
  }

  private showStatus(): void {
    const status = must<HTMLElement>("#status");
    status.dataset.state = this.state;
    status.classList.toggle("outside", this.outside);
    const open = this.outside ? "not in the room" : "connected";
    must("#state").textContent = { connecting: "connecting", open, lost: "reconnecting" }[this.state];
  }

  private showClosed(): void {
    this.outside = true;
    this.showStatus();
    this.showRemoval("this room");
  }

  private showRemoval(place: string): void {
    const notice = must<HTMLElement>("#notice");
    const again = el("button", { type: "button", class: "link", click: () => this.enter() }, "Join it again");
    notice.replaceChildren(`The server has removed you from ${place}. `, again);
    notice.hidden = false;
  }

  private showEdge(edge: string): void {
    must("#edge").textContent = edge || "…";
    must("#version").textContent = this.origin?.edge === edge ? this.origin.version : "";
    if (edge !== this.person.edge) this.become({ ...this.person, edge });
  }

  private showJoined(problem: string | null): void {
    const notice = must<HTMLElement>("#notice");
    const show = (reason: string) => (notice.textContent = `Not connected to this room: ${reason}. Trying again automatically.`);
    notice.hidden = problem === null;
    this.outside = problem !== null;
    this.showStatus();
    if (problem === null) {
      notice.textContent = this.setting = "";
      return;
    }
    show(this.setting || problem);
    void settingsProblem().then((setting) => {
      if (notice.hidden || this.room?.closed) return;
      this.setting = setting;
      if (setting) show(setting);
    });
  }
}

function roomOf(hash: string): string {
  return clip(decoded(hash.slice(1)).trim(), 64) || "lobby";
}

function show(tab: HTMLButtonElement): void {
  document.body.dataset.view = tab.dataset.view;
  for (const other of document.querySelectorAll("#views button")) {
    other.setAttribute("aria-pressed", String(other === tab));
  }
}

new Page().start();
