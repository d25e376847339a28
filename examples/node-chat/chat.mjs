// The backend of a chat. Clients connect to Skein, and Skein calls this program over gRPC
// when a client joins a room or sends a message.

import { createHmac, randomBytes, randomUUID, timingSafeEqual } from "node:crypto";
import grpc from "@grpc/grpc-js";
import { handlerService } from "@skein-mesh/server";
import { servePage } from "./page.mjs";

const HISTORY_LENGTH = 20;
const banned = /\b(spam|scam)\b/i;
const isName = (name) => typeof name === "string" && /^[a-z0-9_]{1,20}$/.test(name);

const secret = process.env.CHAT_SECRET ?? randomBytes(32); // signs tokens; changes with each start
const names = new Set(); // names that have a token
const rooms = new Map(); // topic to { guests, history }; in memory, so run only one instance

const sign = (name) => createHmac("sha256", secret).update(name).digest();
const payload = (value) => ({ json: JSON.stringify(value) });

/** parse decodes a JSON object. It returns an empty object if the JSON is invalid. */
function parse(text) {
  try {
    return Object(JSON.parse(text ?? "{}"));
  } catch {
    return {};
  }
}

/** room returns the room of a topic, and creates it if necessary. The user who creates a private room is its first guest. */
function room(topic, name) {
  if (!rooms.has(topic)) {
    const guests = topic.startsWith("room:private:") ? new Set([name]) : null; // null: the room is public
    rooms.set(topic, { guests, history: [] });
  }
  return rooms.get(topic);
}

const reject = (reason) => ({ rejection: { reason } });
const reply = (status, response = {}) => ({ reply: { status, response: payload(response) } });
const error = (reason) => reply("error", { reason });

/** join decides whether a client may join a room. The params are {name, token}. The first join with a name needs no token, and the reply contains one. */
function join({ caller, params }) {
  const { name, token } = parse(params?.json);
  if (!isName(name)) return reject("the name must have 1 to 20 characters: a to z, 0 to 9 and _");
  if (!token && names.has(name)) return reject("this name is in use: join with its token");
  if (token && !isToken(token, name)) return reject("the token does not match the name");
  const { guests, history } = room(caller.topic, name);
  if (guests && !guests.has(name)) return reject("this room is private: a member has to invite you");
  names.add(name);
  return {
    reply: payload({ token: sign(name).toString("hex") }),
    assigns: JSON.stringify({ name }), // Skein sends them with every push of this channel
    pushes: [{ name: "history", payload: payload({ messages: history }) }],
    presence: { key: name, meta: JSON.stringify({ since: new Date() }) },
  };
}

function isToken(token, name) {
  const given = Buffer.from(String(token), "hex");
  const right = sign(name);
  return given.length === right.length && timingSafeEqual(given, right);
}

/** push processes an event that a client sends to a room. */
function push({ caller, event, payload }) {
  const { name } = parse(caller.assigns);
  const here = room(caller.topic, name);
  const sent = parse(payload?.json);
  switch (event) {
    case "say":
      return say(here, name, sent.text);
    case "invite":
      return invite(here, sent.name);
    default:
      return error("unknown event: use say or invite");
  }
}

/** say broadcasts a text to all clients in the room, including the sender. */
function say(here, from, text) {
  if (typeof text !== "string" || text === "" || text.length > 500) return error("the text must have 1 to 500 characters");
  if (banned.test(text)) return error("the text contains a banned word");
  const message = { id: randomUUID(), from, text, at: new Date() }; // clients use the id to detect a message that was in the history
  here.history = [...here.history, message].slice(-HISTORY_LENGTH);
  return { ...reply("ok"), broadcasts: [{ event: { name: "said", payload: payload(message) } }] };
}

function invite(here, name) {
  if (!here.guests) return error("this room is public");
  if (!isName(name)) return error("invite needs a valid name");
  here.guests.add(name);
  return reply("ok");
}

// The methods above return their result, but gRPC requires callbacks.
const unary = (method) => (call, callback) => {
  try {
    callback(null, method(call.request));
  } catch (problem) {
    console.error(problem);
    callback({ code: grpc.status.INTERNAL, details: "the chat failed" });
  }
};

const server = new grpc.Server();
server.addService(handlerService, { join: unary(join), push: unary(push), leave: unary(() => ({})) });
const listen = process.env.CHAT_LISTEN ?? "127.0.0.1:50051";
server.bindAsync(listen, grpc.ServerCredentials.createInsecure(), (problem) => {
  if (problem) throw problem;
  console.error(`node-chat: serving the chat at ${listen}`);
});
const page = servePage(process.env.CHAT_PAGE ?? "127.0.0.1:8080", process.env.CHAT_SOCKET ?? "ws://127.0.0.1:4000/socket");

for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, () => {
    page.close();
    page.closeAllConnections();
    server.tryShutdown(() => process.exit(0));
    setTimeout(() => process.exit(0), 1000).unref();
  });
}
