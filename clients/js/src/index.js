// The functions of the package. Each one adds a part to the state of a channel or a socket.

import { Authenticator } from "./authenticator.js";
import { backoff } from "./backoff.js";
import { ChannelState } from "./channel.js";
import { Cursor } from "./cursor.js";
import { follow } from "./follow.js";
import { SendError, checkedMessage, randomKey } from "./message.js";
import { SocketState } from "./socket.js";
import { ChannelStore } from "./store.js";

/** @import { Channel, Socket } from "../phoenix.js" */
/** @import * as api from "../index.js" */

export { SendError, backoff, follow };

/**
 * resume lets a channel receive the messages that it missed while it was not joined.
 * @param {Channel} channel
 * @param {api.ResumeOptions} options
 * @returns {api.Resumption}
 */
export function resume(channel, options = {}) {
  if (channel.joinedOnce) throw new Error(`resume: channel "${channel.topic}" is joined already; call resume before join`);
  const state = ChannelState.of(channel);
  const cursor = new Cursor(state, options);
  state.cursor = cursor;
  return {
    get cursor() {
      return cursor.loaded;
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
export function send(channel, event, payload, { key = randomKey(), signal } = {}) {
  return new Promise((resolve, reject) => {
    const message = checkedMessage(event, key, payload ?? {});
    if (signal?.aborted) throw signal.reason;
    const state = ChannelState.of(channel);
    if (state.ended) throw new SendError(event, "channel closed");
    state.outbox.add({ ...message, login: state.socket.author(), signal, resolve, reject, refs: [], suspicion: 0 });
  });
}

/**
 * persist keeps the unsent messages and the cursor of a channel in a store.
 * @param {Channel} channel
 * @param {api.Store} store
 * @param {api.PersistOptions} options
 * @returns {void}
 */
export function persist(channel, store, options = {}) {
  if (channel.joinedOnce) throw new Error(`persist: channel "${channel.topic}" is joined already; call persist before join`);
  const state = ChannelState.of(channel);
  if (typeof store?.getItem !== "function") throw new TypeError("persist: the store must have the methods getItem, setItem and removeItem");
  if (state.store) throw new Error(`persist: channel "${channel.topic}" has a store already`);
  state.store = new ChannelStore(state, store, options);
}

/**
 * authenticate keeps the token of a socket valid, while it is connected and for each reconnect.
 * @param {Socket} socket
 * @param {() => string | Promise<string>} getToken
 * @param {api.AuthenticateOptions} options
 * @returns {api.Authentication}
 */
export function authenticate(socket, getToken, options = {}) {
  if (socket.conn) throw new Error("authenticate: the socket is connected already; call authenticate before connect");
  const state = SocketState.of(socket);
  const authenticator = new Authenticator(state, getToken, options);
  state.authenticator = authenticator;

  const { channel } = socket;
  socket.channels.forEach(ChannelState.of);
  socket.channel = (...args) => ChannelState.of(channel.apply(socket, args)).channel;
  return { refresh: () => authenticator.refresh() };
}

/**
 * identify names the user of a socket, so that unsent messages never go out under another one.
 * @param {Socket} socket
 * @param {() => string | number | null | undefined} getUser
 * @returns {void}
 */
export function identify(socket, getUser) {
  const state = SocketState.of(socket);
  state.logins.getUser = getUser;
  state.author();
}
