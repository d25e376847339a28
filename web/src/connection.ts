// The socket of this tab: its state and its latency.

import { Socket } from "phoenix";
import { backoff } from "@skein-mesh/client";
import { clip } from "./identity";
import { tapped, type Wire } from "./wire";

export type State = "connecting" | "open" | "lost";

/** Origin is the process that responded to an HTTP request. Behind a load balancer, another one may have the socket. */
export interface Origin {
  edge: string;
  version: string;
  dashboard: boolean; // its port also serves the dashboard
}

/** Listener receives the changes of the connection. */
export interface Listener {
  state(state: State): void;
  origin(origin: Origin): void;
  topicsChanged(): void;
}

const pingEvery = 5000;
const firstPing = 500; // an earlier reply would wait until the page has drawn the room

/** Connection keeps one Phoenix socket to the origin of the page. */
export class Connection {
  readonly socket: Socket;
  private opened = false;

  constructor(wire: Wire, private readonly listener: Listener) {
    this.socket = new Socket("/socket", { ...backoff, transport: tapped(wire) });
    this.socket.onOpen(() => this.open());
    this.socket.onClose(() => this.listener.state("lost"));
  }

  /** start connects. phoenix.js reconnects automatically. */
  start(): void {
    this.listener.state("connecting");
    this.socket.connect();
    setInterval(() => this.ping(), pingEvery);
  }

  private open(): void {
    this.opened = true;
    this.listener.state("open");
    setTimeout(() => this.ping(), firstPing);
    void this.learnOrigin();
  }

  // The wire view measures the time until the reply.
  private ping(): void {
    if (this.opened && !document.hidden) this.socket.ping(() => {});
  }

  // After a reconnect, another version may run, or a fleet that has other topics for the rooms.
  private async learnOrigin(): Promise<void> {
    const info = await loadInfo();
    if (!info) return;
    this.listener.origin({ edge: label(info.edge), version: label(info.version), dashboard: info.dashboard === true });

    const rooms = label(info.rooms) || "room:";
    if (rooms === document.body.dataset.rooms) return;
    document.body.dataset.rooms = rooms;
    this.listener.topicsChanged();
  }
}

/** settingsProblem returns the setting of skein dev that keeps the demo out, or "". A browser hides why a socket was rejected. */
export async function settingsProblem(): Promise<string> {
  const problem = (await loadInfo())?.problem;
  return typeof problem === "string" ? clip(problem, 200) : "";
}

async function loadInfo(): Promise<Record<string, unknown> | null> {
  try {
    const response = await fetch("/demo.json", { cache: "no-store" });
    return response.ok ? ((await response.json()) as Record<string, unknown>) : null;
  } catch {
    return null; // The connection broke again. The next attempt repeats the request.
  }
}

/** topicOf returns the topic of a room. The server writes the beginning of these topics into the page. */
export function topicOf(room: string): string {
  return `${document.body.dataset.rooms}${room}`;
}

/** label checks a name from the network. */
export function label(value: unknown): string {
  return typeof value === "string" ? clip(value, 64) : "";
}
