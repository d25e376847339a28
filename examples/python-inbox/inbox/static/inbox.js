// Connects the page to Skein and to the web app.

import { SkeinClient } from "@skein-mesh/client";
import { api, LoggedOut } from "./api.js";
import * as view from "./view.js";

const { $ } = view;

/** @type {SkeinClient} of the user who is logged in */
let client;

/**
 * follow shows a list of the app, and each item that is added later.
 * @template T
 * @param {string} topic
 * @param {string} event
 * @param {string} path
 * @param {(item: T) => void} show ignores an item that the page has already
 * @returns {import("@skein-mesh/client").SkeinChannel}
 */
function follow(topic, event, path, show) {
  const channel = client.join(topic, { onLoad: async () => (await api("GET", path)).forEach(show) });
  channel.on(event, show);
  return channel;
}

/** @type {import("@skein-mesh/client").SkeinChannel | undefined} */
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
  channel.onChange(() => {
    if (channel.error?.reason !== "not your ticket") return; // after other errors, the client tries again
    channel.leave();
    view.openTicket(0, me);
    $("#error").textContent = "This is not your ticket.";
  });

  let typed = 0;
  $("#reply").oninput = () => {
    if (Date.now() - typed < 1000) return;
    typed = Date.now();
    channel.push("typing", {});
  };
  view.onSubmit("#reply", (text) => api("POST", path, { text }));
}

/** @returns {void} */
function joinTeam() {
  const status = () => ({ status: $("#busy").matches(":checked") ? "busy" : "available" });
  const team = client.join("team", { params: status }); // a function, so that a reconnect keeps the status
  $("#busy").onchange = () => team.send("skein:presence", status());
  team.onChange(() => view.showTeam(team.presence.map(({ key, metas }) => ({ name: key, status: String(metas.at(-1)?.status) }))));
}

/** @type {(user: view.User) => void} */
function start(user) {
  view.showUser(user);
  client = new SkeinClient(document.body.dataset.socket ?? "", { expectedUser: user.name, onError: console.warn });
  client.onState((state) => {
    view.showConnection(state === "open");
    if (client.refusal === "another user") location.reload(); // after a login in another tab
    else if (client.refusal) showLogin();
  });
  client.connect();

  follow(`inbox:${user.name}`, "ticket", "/tickets", view.showTicket);
  joinTeam();
  openTicket(user.name);
  addEventListener("hashchange", () => openTicket(user.name));
}

/** @returns {void} */
function showLogin() {
  client?.close();
  view.showUser(null);
}

addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  if (event.reason instanceof LoggedOut) showLogin();
  else $("#error").textContent = event.reason.message;
});
for (const button of $("#login").querySelectorAll("button")) {
  button.onclick = () => api("PUT", `/session/${button.value}`).then(() => location.reload());
}
$("#logout").onclick = () => api("DELETE", "/session").then(() => location.assign("/"));
view.onSubmit("#create", async (text) => (location.hash = (await api("POST", "/tickets", { text })).id));
api("GET", "/session").then(start);
