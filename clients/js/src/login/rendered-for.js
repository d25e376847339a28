// The option renderedFor, with which a page states whose data it passes as initialData. Only the server knows that. The
// user of the page's first client is no substitute, because somebody else can log in before that client exists.

import { warnOnce } from "../base/warn-once.js";

/**
 * DataOwner is the name of a user, an empty string for a guest, or everybody.
 * @typedef {string | symbol} DataOwner
 */

/**
 * Viewer is what a client tells the hooks about the user in front of the page.
 * @typedef {object} Viewer
 * @property {(owner: DataOwner) => boolean} mayShowDataOf
 * @property {(listener: () => void) => () => void} watch calls the listener whenever that result may have changed
 */

/** The owner of public data. The symbol is registered, so that it is the same in each bundle of the package. */
export const everybody = Symbol.for("skein.everybody");

const owners = 'the user for whom your server has rendered initialData, "" for a guest, or everybody for public data';

/**
 * ownerOf returns the owner of the option initialData, or null if there is no data that anybody may see. A missing
 * owner does not throw, because the page works without the data, and only shows its first result later.
 * @type {(caller: string, options: { initialData?: unknown, renderedFor?: unknown }) => DataOwner | null}
 */
export function ownerOf(caller, { initialData, renderedFor }) {
  if (initialData === undefined) return null;

  if (renderedFor === undefined) {
    const problem = "initialData is ignored, because it could be another user's";
    warnOnce(`renderedFor ${caller}`, `${caller}: ${problem}; set renderedFor to ${owners}`);
    return null;
  }

  if (renderedFor === everybody) return everybody;
  if (typeof renderedFor === "string" || Number.isSafeInteger(renderedFor)) return String(renderedFor);
  throw new TypeError(`${caller}: renderedFor must be ${owners}`);
}
