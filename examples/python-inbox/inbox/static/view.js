// Draws the page.

/** @typedef {{name: string, role: "agent" | "customer"}} User */
/** @typedef {{id: number, customer: string, subject: string}} Ticket */
/** @typedef {{id: number, author: string | null, text: string, time: string}} Message */

/** @type {(selector: string) => HTMLElement} */
export const $ = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/** @type {(tag: string, properties: object, ...children: (Node | string)[]) => HTMLElement} */
function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

/** @type {WeakMap<object, HTMLElement>} */
const nodes = new WeakMap();

/**
 * showList keeps the nodes of unchanged items, so that they keep the focus and screen readers do not repeat them.
 * @template {object} Item
 * @param {string} selector
 * @param {{items: readonly Item[], status: string, error: {reason: string} | null}} list
 * @param {(item: Item) => HTMLElement} draw
 * @returns {void}
 */
function showList(selector, { items, status, error }, draw) {
  const parent = $(selector);
  const unused = new Set(parent.children);
  let next = parent.firstElementChild;
  for (const item of items) {
    const node = nodes.get(item) ?? draw(item);
    nodes.set(item, node);
    unused.delete(node);
    if (node === next) next = node.nextElementSibling;
    else parent.insertBefore(node, next);
  }
  for (const node of unused) node.remove();
  $(`${selector}-status`).textContent = status === "current" ? "" : error?.reason ?? status;
}

/** @type {(user: User | null) => void} */
export function showUser(user) {
  $("#login").hidden = user !== null;
  $("#inbox").hidden = user === null;
  $("#status").hidden = user?.role !== "agent";
  $("#create").hidden = user?.role !== "customer";
  $("#me").textContent = user?.name ?? "";
}

/** @type {(open: boolean) => void} */
export function showConnection(open) {
  $("#connection").textContent = open ? "Live" : "Reconnecting";
  $("#connection").classList.toggle("green", open);
}

/** @type {(agents: {name: string, status: string}[]) => void} */
export function showTeam(agents) {
  $("#team").replaceChildren(...agents.map(({ name, status }) =>
    element("p", { className: status === "busy" ? "dot" : "dot green" }, `${name} `, element("small", {}, status === "busy" ? "busy" : "available"))));
}

/** @type {(tickets: import("@skein-mesh/client").SkeinList<Ticket>) => void} */
export function showTickets(tickets) {
  showList("#tickets", tickets, ({ id, customer, subject }) =>
    element("a", { href: `#${id}` }, element("b", {}, subject), element("small", {}, `#${id} · ${customer}`)));
  showSelection();
}

/** @returns {void} */
function showSelection() {
  for (const link of $("#tickets").querySelectorAll("a")) link.ariaCurrent = link.hash === location.hash ? "page" : null;
  $("#subject").textContent = document.querySelector("[aria-current] b")?.textContent ?? "Select a ticket";
}

/** @type {(ticket: number) => void} */
export function openTicket(ticket) {
  $("#replies").replaceChildren();
  $("#reply").hidden = !ticket;
  $("#error").textContent = $("#typing").textContent = $("#replies-status").textContent = "";
  showSelection();
}

/** @type {(messages: import("@skein-mesh/client").SkeinList<Message>, me: string) => void} */
export function showMessages(messages, me) {
  showList("#replies", messages, ({ author, text, time }) => {
    if (author !== me) $("#typing").textContent = "";
    const clock = new Date(time).toLocaleTimeString([], { timeStyle: "short" });
    const className = author === null ? "notice" : author === me ? "reply own" : "reply";
    return element("li", { className }, element("p", { dir: "auto" }, text), element("small", {}, author ? `${author} · ${clock}` : clock));
  });
}

let typingTimer = 0;

/** @type {(name: string) => void} */
export function showTyping(name) {
  $("#typing").textContent = `${name} is typing…`;
  clearTimeout(typingTimer);
  typingTimer = window.setTimeout(() => ($("#typing").textContent = ""), 3000);
}

/** @type {(form: string, send: (text: string) => Promise<unknown>) => void} keeps the text until the app has it */
export function onSubmit(form, send) {
  const input = /** @type {HTMLInputElement} */ ($(`${form} input`));
  $(form).onsubmit = async (event) => {
    event.preventDefault();
    if (input.readOnly) return;
    input.readOnly = true;
    try {
      await send(input.value);
      input.value = $("#error").textContent = "";
    } finally {
      input.readOnly = false;
    }
  };
}
