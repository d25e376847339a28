// React hooks for channels and presence. A socket can join a topic only once, so all hooks of a
// topic are members of one SharedChannel. Rendering has no effect on the socket.

import { Presence } from "phoenix";
import { useEffect, useMemo, useSyncExternalStore } from "react";
import { backoff, persist, resume, send } from "./index.js";

/**
 * @typedef {import("phoenix").Socket} Socket
 * @typedef {import("./react.js").ChannelOptions} Options
 * @typedef {import("./react.js").ChannelState} State
 * @typedef {readonly import("./react.js").PresenceEntry[]} List
 * @typedef {"onGap" | "onLoad"} Loader
 */

const idle = /** @type {State} */ ({ status: "idle", error: null });
const joining = /** @type {State} */ ({ status: "joining", error: null });
const nobody = /** @type {List} */ ([]);

/**
 * useChannel joins a topic while the component is mounted, and resumes after reconnects.
 * @param {Socket | null | undefined} socket
 * @param {string | null | undefined} topic
 * @param {Options} options
 * @returns {State & Pick<Member, "send" | "push">}
 */
export function useChannel(socket, topic, options = {}) {
  const member = useMember(socket, topic, options);
  const initial = topic ? joining : idle; // a server has no socket, and must render the same
  const state = useSyncExternalStore(member.subscribe, () => member.shared?.state ?? initial, () => initial);
  return useMemo(() => ({ ...state, send: member.send, push: member.push }), [state, member]);
}

/**
 * usePresence joins a topic while the component is mounted, and returns its presence list.
 * @param {Socket | null | undefined} socket
 * @param {string | null | undefined} topic
 * @param {import("./react.js").PresenceOptions} options
 * @returns {List}
 */
export function usePresence(socket, topic, { params } = {}) {
  const member = useMember(socket, topic, { params });
  return useSyncExternalStore(member.subscribe, () => member.shared?.presences ?? nobody, () => nobody);
}

/** @type {(socket: Socket | null | undefined, topic: string | null | undefined, options: Options) => Member} */
function useMember(socket, topic, options) {
  // Each topic gets its own member, so the handlers of a new topic receive nothing from the old one.
  const member = useMemo(() => new Member(socket, topic, options), [socket, topic]);
  useEffect(() => {
    member.options = options;
  });
  return member;
}

/** Member is the part of one hook in a channel. React can subscribe and unsubscribe it several times. */
class Member {
  /**
   * @param {Socket | null | undefined} socket
   * @param {string | null | undefined} topic
   * @param {Options} options
   */
  constructor(socket, topic, options) {
    this.options = options;
    this.shared = /** @type {SharedChannel | null} */ (null); // while it is subscribed
    this.render = () => {};
    this.position = options.since ?? null; // of the component's state, while it is not subscribed
    this.placed = false; // its position was compared with that of the channel
    this.due = /** @type {Set<Loader>} */ (new Set(this.position === null ? ["onLoad"] : []));
    this.hasState = this.position !== null;
    this.loaded = this.position; // it stays before a gap until the state is loaded
    this.running = /** @type {Map<Loader, AbortController>} */ (new Map());

    /** @type {(render: () => void) => () => void} */
    this.subscribe = (render) => {
      if (!socket || !topic) return () => {};
      const shared = SharedChannel.of(socket, topic);
      [this.shared, this.render] = [shared, render];
      shared.add(this);
      return () => {
        if (this.placed) this.position = shared.cursor;
        [this.shared, this.placed] = [null, false];
        for (const name of this.running.keys()) this.request(name);
        shared.remove(this);
      };
    };

    /** @type {(event: string, payload?: object, options?: import("./index.js").SendOptions) => Promise<unknown>} */
    this.send = async (event, payload, sendOptions) => {
      if (!socket || !topic) throw new Error(`send "${event}": useChannel has no socket or no topic`);
      // The effects of children run before this member is subscribed.
      const shared = this.shared ?? SharedChannel.of(socket, topic);
      return shared.keepOpen(this, send(shared.channel, event, payload, sendOptions));
    };

    /** @type {(event: string, payload?: object) => boolean} */
    this.push = (event, payload = {}) => {
      if (this.shared?.state.status !== "joined") return false;
      this.shared.channel.push(event, payload);
      return true;
    };
  }

  /** @type {(cursor: string | null) => void} notes that the member receives the messages after cursor */
  place(cursor) {
    if (this.hasState && (cursor === null || cursor !== this.position)) this.missed();
    this.placed = true;
  }

  /** @returns {void} */
  missed() {
    if (this.hasState) this.request("onGap");
    this.request("onLoad");
  }

  /** @type {(name: Loader) => void} replaces a running call by one that begins when the channel is joined */
  request(name) {
    this.running.get(name)?.abort();
    this.running.delete(name);
    this.due.add(name);
  }

  /** @returns {void} */
  load() {
    this.hasState = true;
    for (const name of this.due) {
      const controller = new AbortController();
      this.due.delete(name);
      this.running.set(name, controller);
      void this.attempt(name, controller.signal, 1);
      if (!this.shared) return; // the callback has unmounted the component
    }
  }

  /** @type {(name: Loader, signal: AbortSignal, tries: number) => Promise<void>} */
  async attempt(name, signal, tries) {
    try {
      const result = this.options[name]?.(signal);
      if (typeof Object(result).then === "function") await result;
      if (!signal.aborted) this.running.delete(name);
    } catch (error) {
      if (signal.aborted) return;
      const timer = setTimeout(() => this.attempt(name, signal, tries + 1), backoff.rejoinAfterMs(tries));
      signal.addEventListener("abort", () => clearTimeout(timer));
      this.report(error);
    }
  }

  /** @type {(event: string, payload: unknown, cursor: string | null) => void} */
  receive(event, payload, cursor) {
    const { on = {} } = this.options;
    if (this.due.size === 0 && this.running.size === 0) this.loaded = cursor;
    try {
      if (Object.hasOwn(on, event)) on[event]?.(payload, this.loaded); // other clients choose the names
    } catch (error) {
      this.report(error); // the other members still receive the message
    }
  }

  /** @type {(error: unknown) => void} */
  report(error) {
    (this.options.onError ?? console.error)(error);
  }
}

/** @type {WeakMap<Socket, Map<string, SharedChannel>>} */
const sockets = new WeakMap();

/** SharedChannel is a channel that stays open while it has members, or messages without a reply. */
class SharedChannel {
  /** @type {(socket: Socket, topic: string) => SharedChannel} */
  static of(socket, topic) {
    const topics = sockets.get(socket) ?? new Map();
    sockets.set(socket, topics);
    if (!topics.has(topic)) topics.set(topic, new SharedChannel(socket, topic, () => topics.delete(topic)));
    return topics.get(topic);
  }

  /**
   * @param {Socket} socket
   * @param {string} topic
   * @param {() => void} forget
   */
  constructor(socket, topic, forget) {
    this.members = /** @type {Set<Member>} */ (new Set());
    this.unreplied = /** @type {Map<Promise<unknown>, Member>} */ (new Map());
    this.state = joining;
    this.presences = nobody;
    this.resumption = /** @type {import("./index.js").Resumption | null} */ (null);
    this.channel = socket.channel(topic, () => this.params());

    const presence = new Presence(this.channel);
    presence.onSync(() => {
      this.presences = presence.list((key, { metas }) => ({ key, metas }));
      this.update(this.state);
    });
    this.channel.onMessage = (event, payload) => {
      for (const member of [...this.members]) if (member.shared === this) member.receive(event, payload, this.cursor);
      return payload;
    };
    this.channel.onError(() => this.update(joining));
    this.channel.onClose((/** @type {unknown} */ payload) => {
      if (this.state.status === "closed") return;
      forget();
      this.presences = nobody;
      this.update({ status: "closed", error: { ...(typeof payload === "object" ? payload : null) } });
    });
  }

  /** @returns {string | null} */
  get cursor() {
    return this.resumption?.cursor ?? null;
  }

  /** @returns {object} */
  params() {
    return Object.assign({}, ...[...this.unreplied.values(), ...this.members].map(({ options }) => options.params));
  }

  /** @type {(member: Member) => void} */
  add(member) {
    this.members.add(member);
    this.reconcileSoon();
  }

  /** @type {(member: Member) => void} */
  remove(member) {
    this.members.delete(member);
    this.reconcileSoon();
  }

  /** @type {(sender: Member, reply: Promise<unknown>) => Promise<unknown>} */
  keepOpen(sender, reply) {
    this.unreplied.set(reply, sender);
    this.reconcileSoon();
    return reply.finally(() => {
      this.unreplied.delete(reply);
      this.reconcileSoon();
    });
  }

  /**
   * React runs the effects of a commit without a pause, including the second mount of strict mode.
   * Acting after them avoids a leave and a join, and the join has the parameters of all members.
   * @returns {void}
   */
  reconcileSoon() {
    void Promise.resolve().then(() => this.reconcile());
  }

  /** @returns {void} */
  reconcile() {
    if (this.state.status === "closed") return;
    if (this.members.size === 0 && this.unreplied.size === 0) return void this.channel.leave();
    if (!this.resumption) this.join();
    for (const member of this.members) {
      if (!member.placed) member.place(this.cursor);
      if (this.state.status === "joined") member.load();
    }
  }

  /** @returns {void} */
  join() {
    const since = [...this.members].find(({ position }) => position !== null)?.position;
    const keeper = [...this.members, ...this.unreplied.values()].find(({ options }) => options.store);
    if (keeper?.options.store) persist(this.channel, keeper.options.store, { cursor: false, onRestore: (message) => this.restored(keeper, message) });
    this.resumption = resume(this.channel, { since, onGap: () => this.members.forEach((member) => member.missed()) });
    this.channel
      .join()
      .receive("ok", () => {
        if (this.state.status === "closed") return;
        this.update({ status: "joined", error: null });
        this.reconcile();
      })
      .receive("error", (response) => this.state.status === "closed" || this.update({ status: "rejected", error: response ?? {} }));
  }

  /** @type {(keeper: Member, message: import("./index.js").RestoredMessage) => void} */
  restored(keeper, message) {
    const { onRestore } = keeper.options;
    this.keepOpen(keeper, message.reply).catch((error) => onRestore || keeper.report(error));
    onRestore?.(message);
  }

  /** @type {(state: State) => void} */
  update(state) {
    this.state = state;
    for (const member of this.members) member.render();
  }
}
