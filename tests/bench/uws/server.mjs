// The peer of the benchmarks: joins, pushes and publishes over HTTP, directly on uWebSockets
// as Bun includes it. It checks nothing and has no cluster.
// Usage: bun server.mjs HOST:PORT [CERTIFICATE KEY]
/* global Bun */

const [address, cert, key] = Bun.argv.slice(2);
const { hostname, port } = new URL(`http://${address}`);
const accepted = { response: {}, status: "ok" };

/** @param {{topic: string, event: string, payload: unknown}} message */
function broadcast({ topic, event, payload }) {
  peer.publish(topic, JSON.stringify([null, null, topic, event, payload]));
}

/**
 * @param {{subscribe(topic: string): void, send(frame: string): void}} socket
 * @param {string} frame
 */
function message(socket, frame) {
  const [join, ref, topic, event, payload] = JSON.parse(frame);
  switch (event) {
    case "heartbeat":
      break;
    case "phx_join":
      socket.subscribe(topic);
      break;
    default:
      broadcast({ topic, event, payload });
  }
  socket.send(JSON.stringify([join, ref, topic, "phx_reply", accepted]));
}

/** @param {Request} request */
async function publish(request) {
  broadcast(await request.json());
  return Response.json({});
}

/** @param {Request} request */
function fetch(request) {
  if (!peer.upgrade(request)) return publish(request);
}

const peer = Bun.serve({
  hostname,
  port,
  fetch,
  websocket: { message },
  ...(cert && { tls: { cert: Bun.file(cert), key: Bun.file(key) } }),
});
console.log("listening");
