// The exports of the package. The functions give a socket or a channel of phoenix.js one part of what a SkeinClient
// has.

import { backoff } from "./base/backoff.js";
import { reporter } from "./base/callback.js";
import { warnOfUnknown } from "./base/options.js";
import { randomKey } from "./base/random.js";
import { Cursor } from "./channel/cursor.js";
import { SendError, checkedMessage, outgoing } from "./channel/message.js";
import { Reader } from "./channel/reader.js";
import { ChannelClient } from "./channel-client.js";
import { SkeinClient } from "./client.js";
import { everybody } from "./login/rendered-for.js";
import { follow } from "./sse/follow.js";
import { checkStore } from "./store/item.js";
import { ChannelStore } from "./store/store.js";
import { adoptChannel, adoptSocket } from "./transport/phoenix-socket.js";

/** @import * as api from "../index.js" */
/** @import { Channel, Socket } from "../phoenix.js" */

export { ChannelClient, SendError, SkeinClient, backoff, everybody, follow };

/**
 * resume lets a channel receive the messages that it missed while it was not joined.
 * @param {Channel} channel
 * @param {api.ResumeOptions} options
 * @returns {api.Resumption}
 */
export function resume(channel, options = {}) {
  const { since = null, onLoad, onGap, onError } = options;
  warnOfUnknown("resume", options);
  if (channel.joinedOnce) {
    throw new Error(`resume: channel "${channel.topic}" is joined already; call resume before join`);
  }
  const wire = adoptChannel(channel);
  const { state } = wire;
  const app = { since, onLoad: onLoad && (() => onLoad()), onGap: onGap && (() => onGap()) }; // they get no signal
  const reader = new Reader(channel.topic, app, {
    report: reporter(onError),
    stored: true,
    onProgress: () => state.store?.saveCursor(),
  });
  wire.reader = reader;
  state.readers = new Set([reader]);
  state.cursor = new Cursor(state, since);
  if (onError) state.reporterOf = () => reader.report;
  return {
    get cursor() {
      return reader.cursor;
    },
    get loaded() {
      return reader.loaded;
    },
    get loadError() {
      return reader.loadError;
    },
  };
}

/**
 * send pushes an event until it has a reply that is not a temporary error. The messages of a
 * channel keep their order.
 * @param {Channel} channel
 * @param {string} event
 * @param {unknown} payload
 * @param {api.SendOptions} options
 * @returns {Promise<unknown>} the response of the reply
 */
export function send(channel, event, payload, options = {}) {
  const { key = randomKey(), signal } = options;
  warnOfUnknown("send", options);
  return new Promise((resolve, reject) => {
    const { connection, outbox } = adoptChannel(channel).state;
    const message = outgoing(checkedMessage(event, key, payload ?? {}), connection.identity.author());
    message.reply.promise.then(resolve, reject);
    outbox.add(message, signal);
  });
}

/**
 * persist keeps the unsent messages of a channel in a store, and on request its cursor.
 * @param {Channel} channel
 * @param {api.Store} store
 * @param {api.PersistOptions} options
 * @returns {void}
 */
export function persist(channel, store, options = {}) {
  const { cursor = false, prefix, onRestore, onError } = options;
  warnOfUnknown("persist", options);
  if (channel.joinedOnce) {
    throw new Error(`persist: channel "${channel.topic}" is joined already; call persist before join`);
  }
  checkStore("persist", store);
  const { state } = adoptChannel(channel);
  const report = reporter(onError);
  if (state.store) throw new Error(`persist: channel "${channel.topic}" has a store already`);
  state.store = new ChannelStore(state, store, { cursor, prefix, report, onOrphan: onRestore });
  if (onError) state.reporterOf = () => report;
  if (onRestore) state.outbox.watch(onRestore, report, { queued: false });
}

/**
 * authenticate keeps the token of a socket valid, while it is connected and for each reconnect.
 * @param {Socket} socket
 * @param {api.GetToken} getToken
 * @param {api.AuthenticateOptions} options
 * @returns {api.Authentication}
 */
export function authenticate(socket, getToken, options = {}) {
  const { param, onError } = options;
  warnOfUnknown("authenticate", options);
  const wire = adoptSocket(socket);
  const report = reporter(onError);
  const tokens = wire.connection.identity.useTokens(getToken, { caller: "authenticate", param, report });
  if (onError) wire.tokenReport = report;
  return { refresh: () => tokens.refresh() };
}

/**
 * identify names the user of a socket, so that unsent messages never go out under another one.
 * @param {Socket} socket
 * @param {() => string | number | null | undefined} getUser
 * @returns {void}
 */
export function identify(socket, getUser) {
  adoptSocket(socket).connection.identity.useNames(getUser);
}
