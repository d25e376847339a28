// Connects the page to Skein and to the web app.

import { Presence, Socket } from "phoenix";
import { backoff, resume } from "@skein-mesh/client";
import { api, LoggedOut } from "./api.js";
import * as view from "./view.js";

const { $ } = view;
const socket = new Socket(document.body.dataset.socket ?? "", { ...backoff });

/**
 * follow shows a list of the app, and each item that is added later.
 * @template T
 * @param {string} topic
 * @param {string} event
 * @param {string} path
 * @param {(item: T) => void} show ignores an item that the page has already
 * @returns {import("phoenix").Channel}
 */
function follow(topic, event, path, show) {
  const channel = socket.channel(topic);
  resume(channel, { onLoad: async () => (await api("GET", path)).forEach(show) });
  channel.on(event, show);
  return channel;
}

/** @type {import("phoenix").Channel | undefined} */
let ticket;

/** @type {(me: string) => void} opens the ticket that the URL names */
function openTicket(me) {
  ticket?.leave();
  const id = Number(location.hash.slice(1));
  const show = view.openTicket(id, me);
  if (!id) return;

  const path = `/tickets/${id}/messages`;
  const channel = (ticket = follow(`ticket:${id}`, "message", path, show));
  channel.on("typing", ({ from }) => view.showTyping(from));
  channel.join().receive("error", ({ reason }) => {
    if (reason !== "not your ticket") return; // phoenix.js tries again
    channel.leave();
    view.openTicket(0, me);
    $("#error").textContent = "This is not your ticket.";
  });

  let typed = 0;
  $("#reply").oninput = () => {
    if (channel.state !== "joined" || Date.now() - typed < 1000) return;
    typed = Date.now();
    channel.push("typing", {});
  };
  view.onSubmit("#reply", (text) => api("POST", path, { text }));
}

/** @returns {void} */
function joinTeam() {
  const status = () => ({ status: $("#busy").matches(":checked") ? "busy" : "available" });
  const team = socket.channel("team", status); // a function, so that a reconnect keeps the status
  $("#busy").onchange = () => team.push("skein:presence", status());
  const presence = new Presence(team);
  presence.onSync(() => view.showTeam(presence.list((name, { metas }) => ({ name, status: metas.at(-1).status }))));
  team.join();
}

/** @type {(user: view.User) => void} */
function start(user) {
  view.showUser(user);
  socket.onOpen(() => view.showConnection(true));
  socket.onClose(() => view.showConnection(false));
  socket.onError(() => api("GET", "/session")); // browsers hide why a socket was rejected
  socket.connect();

  follow(`inbox:${user.name}`, "ticket", "/tickets", view.showTicket).join();
  joinTeam();
  openTicket(user.name);
  addEventListener("hashchange", () => openTicket(user.name));
}

addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  if (event.reason instanceof LoggedOut) {
    socket.disconnect();
    view.showUser(null);
  } else {
    $("#error").textContent = event.reason.message;
  }
});
for (const button of $("#login").querySelectorAll("button")) {
  button.onclick = () => api("PUT", `/session/${button.value}`).then(() => location.reload());
}
$("#logout").onclick = () => api("DELETE", "/session").then(() => location.assign("/"));
view.onSubmit("#create", async (text) => (location.hash = (await api("POST", "/tickets", { text })).id));
api("GET", "/session").then(start);
