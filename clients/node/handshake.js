// Ends handshakes that get no response. grpc-js has no timeout for them, and keeps their sockets open even after its
// client is closed. Only the credentials of a channel see these sockets.

import { setTimeout } from "node:timers";

const HANDSHAKE_TIMEOUT = 20_000; // milliseconds, as in gRPC for Go
const PROBE_DELAY = 60_000; // milliseconds of silence until TCP checks a connection, whose pings end after a GOAWAY

/**
 * @typedef {import("@grpc/grpc-js").ChannelCredentials} Credentials
 * @typedef {ReturnType<Credentials["_createSecureConnector"]>} Connector makes the connections to one address
 */

/**
 * limitHandshakes returns credentials that close a silent connection after a timeout, or when no client needs it.
 * @param {Credentials} credentials
 * @returns {Credentials}
 */
export function limitHandshakes(credentials) {
  /** @type {Credentials["_createSecureConnector"]} */
  const _createSecureConnector = (...args) => limited(credentials._createSecureConnector(...args));
  return Object.assign(Object.create(credentials), { _createSecureConnector });
}

/**
 * @param {Connector} connector
 * @returns {Connector}
 */
function limited(connector) {
  let destroyed = false;
  let abandon = () => {}; // the latest attempt; gRPC makes one at a time
  /** @type {Pick<Connector, "connect" | "destroy">} */
  const overrides = {
    async connect(socket) {
      if (destroyed) throw new Error("the client is closed");
      /** @type {import("node:net").Socket | undefined} */
      let secured;
      abandon = () => {
        if (secured?.bytesRead) return; // it may carry calls, which gRPC lets finish
        (secured ?? socket).on("error", () => {}).destroy(new Error("no response to the handshake"));
      };
      setTimeout(abandon, HANDSHAKE_TIMEOUT).unref();
      socket.setKeepAlive(true, PROBE_DELAY);
      const result = await connector.connect(socket);
      secured = result.socket;
      return result;
    },
    destroy() {
      destroyed = true;
      abandon();
      connector.destroy();
    },
  };
  return Object.assign(Object.create(connector), overrides);
}
