// Connects the page to Skein and to the web app.

import { SkeinClient } from "@skein-mesh/client";
import { api, LoggedOut, page } from "./api.js";
import * as view from "./view.js";

const { $ } = view;

/** @type {SkeinClient} of the user who is logged in */
let client;

/** @type {import("@skein-mesh/client").SkeinList<view.Message> | undefined} of the open ticket */
let messages;

/** @type {(me: string) => void} opens the ticket that the URL names */
function openTicket(me) {
  messages?.leave();
  const id = Number(location.hash.slice(1));
  view.openTicket(id);
  if (!id) return;

  const path = `/tickets/${id}/messages`;
  const list = (messages = client.list(`ticket:${id}`, { event: "message", load: `/api${path}` }));
  list.onChange(() => view.showMessages(list, me));
  const { channel } = list;
  channel.on("typing", ({ from }) => view.showTyping(from));
  channel.onChange(() => {
    if (channel.error?.reason !== "not your ticket") return; // after other errors, the client tries again
    list.leave();
    view.openTicket(0);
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
  page.user = user.name;
  view.showUser(user);
  client = new SkeinClient(document.body.dataset.socket ?? "", { expectedUser: user.name, onError: console.warn });
  client.onState((state) => {
    view.showConnection(state === "open");
    if (client.refusal === "another user") location.reload(); // after a login in another tab
    else if (client.refusal) showLogin();
  });
  client.connect();

  /** @type {import("@skein-mesh/client").SkeinList<view.Ticket>} */
  const tickets = client.list(`inbox:${user.name}`, { event: "ticket", load: "/api/tickets", sort: "-id" });
  tickets.onChange(() => view.showTickets(tickets));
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
