// The list of users in the room.

import { el, hue } from "../dom";
import { initials, type Person } from "../identity";

const maxShown = 40;

/** showPeople lists the people; the first one is the user of this tab. null means that they are not known. */
export function showPeople(list: HTMLElement, count: HTMLElement, people: Person[] | null): void {
  count.textContent = String(people?.length ?? "?");
  if (!people) return list.replaceChildren(el("li", { class: "more" }, "not known"));

  const rows = people.slice(0, maxShown).map((person, index) => {
    const row = el("li", { title: person.edge === "" ? person.name : `${person.name}, on ${person.edge}` },
      el("span", { class: "badge", "aria-hidden": "true" }, initials(person.name)),
      el("span", { class: "name" }, person.name, index === 0 && el("i", {}, " you")),
      el("span", { class: "where" }, person.edge));
    hue(row, person.hue);
    return row;
  });
  if (people.length > maxShown) rows.push(el("li", { class: "more" }, `and ${people.length - maxShown} more`));
  list.replaceChildren(...rows);
}
