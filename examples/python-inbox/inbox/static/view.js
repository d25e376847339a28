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

/** @type {(list: HTMLElement, rank: number, item: HTMLElement) => void} keeps a list sorted and without duplicates */
function insert(list, rank, item) {
  if (list.querySelector(`[data-rank="${rank}"]`)) return;
  item.dataset.rank = String(rank);
  list.insertBefore(item, [...list.children].find((other) => Number(other.getAttribute("data-rank")) > rank) ?? null);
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

/** @type {(ticket: Ticket) => void} */
export function showTicket({ id, customer, subject }) {
  insert($("#tickets"), -id, element("a", { href: `#${id}` }, element("b", {}, subject), element("small", {}, `#${id} · ${customer}`)));
  showSelection();
}

/** @returns {void} */
function showSelection() {
  for (const link of $("#tickets").querySelectorAll("a")) link.ariaCurrent = link.hash === location.hash ? "page" : null;
  $("#subject").textContent = document.querySelector("[aria-current] b")?.textContent ?? "Select a ticket";
}

/** @type {(ticket: number, me: string) => (message: Message) => void} returns the function that shows a message */
export function openTicket(ticket, me) {
  const list = element("ol", {}); // a late response for the previous ticket goes to the previous list
  $("#messages").replaceChildren(list);
  $("#reply").hidden = !ticket;
  $("#error").textContent = $("#typing").textContent = "";
  showSelection();
  return ({ id, author, text, time }) => {
    const clock = new Date(time).toLocaleTimeString([], { timeStyle: "short" });
    const className = author === null ? "notice" : author === me ? "reply own" : "reply";
    insert(list, id, element("li", { className }, element("p", { dir: "auto" }, text), element("small", {}, author ? `${author} · ${clock}` : clock)));
    if (author !== me) $("#typing").textContent = "";
  };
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
