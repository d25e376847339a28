// Clients of a fleet, called visitors. Each is a standard phoenix.js client with one channel;
// the tested versions take turns. The test writes commands to standard input, and reads events
// from standard output, both as lines of JSON. At the end of the input, all visitors
// disconnect.

import { createInterface } from "node:readline";
import { resume, send } from "../../clients/js/index.js";
import { Client, versions } from "../phoenixjs/lib/client.mjs";

const published = Object.values(versions);
const visitors = new Map();

const report = (visitor, what, text = "") => process.stdout.write(`${JSON.stringify({ visitor, what, text })}\n`);

const orders = {
  // visit opens a socket and joins a topic. With the parameter reliable, it resumes and repeats its pushes.
  visit({ visitor, url, topic, params }) {
    const client = new Client(published[visitor % published.length], url);
    client.socket.onClose(({ code }) => report(visitor, "closed", String(code)));
    const channel = client.socket.channel(topic, () => params);
    if (params.reliable) resume(channel, { onGap: () => report(visitor, "gap") });
    channel.on("said", ({ text }) => report(visitor, "heard", text));
    channel.onError(() => report(visitor, "lost"));
    channel.join()
      .receive("ok", ({ token }) => {
        params.token = token; // the chat needs it for the next join with this name
        report(visitor, "joined");
      })
      .receive("error", (reason) => report(visitor, "refused", JSON.stringify(reason)))
      .receive("timeout", () => report(visitor, "refused", "timeout"));
    visitors.set(visitor, { client, channel, reliable: params.reliable });
  },

  // say pushes a text, and reports the result.
  say({ visitor, event, text }) {
    const { channel, reliable } = visitors.get(visitor);
    if (reliable) {
      send(channel, event, { text }).then(() => report(visitor, "accepted", text), () => report(visitor, "rejected", text));
      return;
    }
    const push = channel.push(event, { text });
    push.receive("ok", () => report(visitor, "accepted", text));
    for (const status of ["error", "timeout"]) push.receive(status, () => report(visitor, "rejected", text));
  },

  // leave closes the socket.
  leave({ visitor }) {
    visitors.get(visitor).client.close();
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const { order, ...rest } = JSON.parse(line);
  orders[order](rest);
}
process.exit(); // closes all sockets, without waiting for timers of channels
