// One room: a channel, its users and their messages. It does not use the page; the page
// implements Listener.

import type { Channel, Socket } from "phoenix";
import { resume, type Resumption } from "@skein-mesh/client";
import { label, topicOf } from "./connection";
import { backend, clip, newId, parsePerson, type Person } from "./identity";
import { Online, type Listener as OnlineListener } from "./online";

/** Message is one chat message. */
export interface Message {
  id: string;
  from: Person;
  text: string;
  at: number;
}

export type Delivery = "sending" | "delivered" | "failed" | "unconfirmed";

/** Listener receives the events of the room. */
export interface Listener extends OnlineListener {
  joined(problem: string | null): void;
  /** closed reports that the server has ended the channel. phoenix.js does not join it again. */
  closed(): void;
  /** edge reports the edge that has the socket; "" if it does not reveal its name. */
  edge(name: string): void;
  /** message receives a message; missed is true if it was sent while this tab had no connection. */
  message(message: Message, missed: boolean): void;
  /** resumed reports that all missed messages have arrived. */
  resumed(): void;
  /** gap reports that missed messages are lost. */
  gap(): void;
  delivery(id: string, delivery: Delivery, milliseconds: number | null): void;
  typing(person: Person): void;
  reaction(message: string, emoji: string, person: Person): void;
  /** crossed reports that an event of a person arrived. */
  crossed(person: Person): void;
  /** trip reports the time until an event of this tab came back. */
  trip(milliseconds: number): void;
}

/** emojis are the available reactions. Others are ignored. */
export const emojis = ["👍", "❤️", "😂", "🎉", "👀"] as const;

export const maxMessage = 2000;
const typingEvery = 1500;

/** Room is one joined channel. */
export class Room {
  closed = false; // by the server, or by leave
  private readonly channel: Channel;
  private readonly resumption: Resumption;
  private readonly online: Online;
  private readonly sent = new Map<string, number>();
  private typedAt = 0;
  private inside = false;
  private resuming = false;

  /** since is the position of the last message that the page has; null for none. */
  constructor(socket: Socket, readonly name: string, private me: Person, since: string | null, private readonly listener: Listener) {
    this.channel = socket.channel(topicOf(name));
    this.online = new Online(socket, name, listener);
    this.resumption = resume(this.channel, { since, onGap: () => this.listener.gap() });
    this.channel.on("message", (payload) => this.onMessage(payload));
    this.channel.on("typing", (payload) => this.onTyping(payload));
    this.channel.on("reaction", (payload) => this.onReaction(payload));
    this.channel.on("probe", (payload) => this.onProbe(payload));
    this.channel.onError(() => this.outside("the room is not available"));
    this.channel.onClose(() => this.onClosed());
  }

  /** cursor is the position of the last message, to continue there later. */
  get cursor(): string | null {
    return this.resumption.cursor;
  }

  /** join joins the channel. phoenix.js joins it again after each reconnect. */
  join(): void {
    this.channel
      .join()
      .receive("ok", () => this.onJoined())
      .receive("error", (response) => this.outside(reason(response)))
      .receive("timeout", () => this.outside("the edge does not respond"));
    this.online.enter(this.me);
  }

  /** leave closes the channels of the room. */
  leave(): void {
    this.inside = false;
    this.closed = true;
    this.online.leave();
    this.channel.leave();
  }

  /** introduce changes the user of this tab and announces the change. */
  introduce(person: Person): void {
    const changed = person.name !== this.me.name || person.edge !== this.me.edge;
    if (changed && !this.closed) this.online.enter(person);
    this.me = person;
  }

  /** say sends a message. The page shows it immediately, and its delivery later. */
  say(text: string): void {
    const message = { id: newId(), from: this.me, text: clip(text, maxMessage), at: Date.now() };
    this.typedAt = 0;
    this.listener.message(message, false);
    this.resend(message);
  }

  /** resend sends a failed message again. */
  resend(message: Message): void {
    const { id, from, text, at } = message;
    this.listener.delivery(id, this.closed ? "failed" : "sending", null);
    if (this.closed) return;

    this.push("message", id, { id, from, text, at })
      .receive("error", () => this.fail(id))
      .receive("timeout", () => this.fail(id));
  }

  /** typing announces that this user types, but not for every key. */
  typing(): void {
    const now = Date.now();
    if (now - this.typedAt < typingEvery) return;
    this.typedAt = now;
    this.pushNow("typing", { from: this.me });
  }

  /** react adds a reaction to a message. */
  react(message: string, emoji: string): void {
    this.pushNow("reaction", { from: this.me, message, emoji });
  }

  /** probe sends an event that only measures the round trip. */
  probe(): void {
    const id = newId();
    if (this.inside) this.push("probe", id, { from: this.me, id });
  }

  // For events that are useless later. phoenix.js would buffer them until the next join.
  private pushNow(event: string, payload: object): void {
    if (this.inside) this.channel.push(event, payload);
  }

  private outside(problem: string): void {
    this.inside = false;
    this.listener.joined(problem);
  }

  private push(event: string, id: string, payload: object) {
    this.sent.set(id, performance.now());
    return this.channel.push(event, payload);
  }

  private fail(id: string): void {
    if (this.sent.delete(id)) this.listener.delivery(id, "failed", null);
  }

  // An event of this tab came back. It was delivered in the same way as to all other
  // tabs.
  private back(id: string): number | null {
    const at = this.sent.get(id);
    if (at === undefined) return null;
    this.sent.delete(id);
    if (this.resuming) return null;
    const trip = performance.now() - at;
    this.listener.trip(trip);
    return trip;
  }

  private onClosed(): void {
    if (this.closed) return;
    this.leave();
    for (const id of this.sent.keys()) this.listener.delivery(id, "unconfirmed", null);
    this.sent.clear();
    this.listener.people(null);
    this.listener.closed();
  }

  private onJoined(): void {
    this.inside = true;
    this.listener.joined(null);
    this.channel.push("skein:edge", {}).receive("ok", (response) => {
      this.listener.edge(label((response as Record<string, unknown>).edge));
    });
    // The missed messages arrive before the reply to this push.
    this.resuming = true;
    const done = () => {
      this.resuming = false;
      this.listener.resumed();
    };
    this.channel.push("probe", {}).receive("ok", done).receive("error", done).receive("timeout", done);
  }

  private onMessage(payload: unknown): void {
    const message = parseMessage(payload);
    if (!message) return;
    const sender = senderOf(payload); // null for a backend, which is not a user in the room
    if (sender) this.listener.crossed(sender);
    this.listener.message(message, this.resuming);
    if (message.from.id === this.me.id) this.listener.delivery(message.id, "delivered", this.back(message.id));
  }

  private onTyping(payload: unknown): void {
    const person = senderOf(payload);
    if (person && person.id !== this.me.id && !this.resuming) this.listener.typing(person);
  }

  private onReaction(payload: unknown): void {
    const person = senderOf(payload);
    const { message, emoji } = payload as Record<string, unknown>;
    if (!person || typeof message !== "string" || !emojis.some((known) => known === emoji)) return;
    this.listener.crossed(person);
    this.listener.reaction(message, emoji as string, person);
  }

  private onProbe(payload: unknown): void {
    const person = senderOf(payload);
    if (person) this.listener.crossed(person);
    if (person?.id === this.me.id) this.back(String((payload as Record<string, unknown>).id));
  }
}

function senderOf(payload: unknown): Person | null {
  return parsePerson((payload as Record<string, unknown> | null)?.from);
}

/**
 * parseMessage checks a message from the network or from storage. Backends only need
 * to send a text, such as {"text": "Hello"}, and optionally a name in "from" or "name".
 */
export function parseMessage(payload: unknown): Message | null {
  if (typeof payload !== "object" || payload === null) return null;
  const { id, from, name, text, at } = payload as Record<string, unknown>;
  if (typeof text !== "string" || text === "") return null;
  if (id !== undefined && (typeof id !== "string" || id === "" || id.length > 64)) return null;
  const time = typeof at === "number" && Math.abs(at) < 8e15 ? at : Date.now();
  return { id: id ?? newId(), from: parsePerson(from) ?? backend(from ?? name), text: clip(text, maxMessage), at: time };
}

function reason(response: unknown): string {
  const text = (response as Record<string, unknown> | null)?.reason;
  return typeof text === "string" ? clip(text, 200) : "the join was rejected";
}
