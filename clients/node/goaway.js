// Keeps calls open after a GOAWAY, which a proxy sends when it reloads. The calls may continue, but Node sends no more
// pings on their connection, and grpc-js takes that for a broken one (grpc/grpc-node#3068).

import { nextTick } from "node:process";

/**
 * @typedef {import("node:http2").Http2Session} Session
 * @typedef {{getRealSubchannel?(): {transport?: {session?: Session}}}} Subchannel
 * @typedef {{internalChannel?: {wrappedSubchannels?: Iterable<Subchannel>}}} Channel
 */

/** @type {WeakSet<Session>} */
const prepared = new WeakSet();

/**
 * outlastGoaway lets the pings of a client's connections succeed once they have received a GOAWAY. Subscriptions then
 * notice a frozen router by its heartbeats, and other calls by their deadline or by the probes of TCP.
 * @param {import("@grpc/grpc-js").Client} client that has just sent a call
 * @returns {void}
 */
export function outlastGoaway(client) {
  // gRPC does not export its sessions. If a later version moves them, a GOAWAY interrupts the subscriptions, which
  // report that and subscribe again.
  const { internalChannel } = /** @type {Channel} */ (client.getChannel());

  for (const subchannel of internalChannel?.wrappedSubchannels ?? []) {
    const session = subchannel.getRealSubchannel?.().transport?.session;
    if (!session || prepared.has(session)) continue;

    prepared.add(session);
    session.once("goaway", () => Object.assign(session, { ping: skipPing }));
  }
}

/**
 * @param {(error: null) => void} acknowledged
 * @returns {boolean}
 */
function skipPing(acknowledged) {
  nextTick(acknowledged, null);
  return true;
}
