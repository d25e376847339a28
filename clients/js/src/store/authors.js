import { labelOf } from "../login/logins.js";
import { authorOfLogin, loginOfAuthor, nobody } from "../login/stored-author.js";

/** @import { Identity } from "../login/identity.js" */
/** @import { Login } from "../login/logins.js" */
/** @import { Author, StoredUser } from "../login/stored-author.js" */
/** @import { Item } from "./item.js" */

/**
 * For each login, the stores that are known to have had its user as their last user. The inner map leads from the key
 * of the item with the last user to its store. All channels share this.
 * @type {WeakMap<Login, Map<string, object>>}
 */
const savedIn = new WeakMap();

/**
 * Authors decides under which user a channel stores its data, and to which login stored data belongs.
 *
 * With an expected user, item is null, and all data that the client takes belongs to the current login. Otherwise
 * several users can share the keys, and item has the store's last user. That serves two purposes:
 *
 *   - A page that starts without a network does not know its user yet. The last user stands in.
 *   - If the last user changes although this page's login has not, somebody else has logged in on another tab. This
 *     page then leaves that later user's messages alone, and does not write its own user back.
 */
export class Authors {
  /**
   * @param {Identity} identity
   * @param {Item | null} item
   */
  constructor(identity, item) {
    this.identity = identity;
    this.item = item;
    /**
     * The store's last user, as this channel has read or written it.
     * @type {StoredUser}
     */
    this.lastUser = false;
    /**
     * The login of this page, if another tab has given the store a later user.
     * @type {Login | null}
     */
    this.replaced = null;
    /**
     * That later user.
     * @type {string | undefined}
     */
    this.laterUser = undefined;
  }

  /**
   * The current login if the store has had it as its last user, or else null.
   * @returns {Login | null}
   */
  get savedLogin() {
    const { item } = this;
    const login = this.identity.current;
    return item && savedIn.get(login)?.get(item.key) === item.store ? login : null;
  }

  /**
   * loaded takes the last user that was read from the item, and the value that savedLogin had before the read. If this
   * page had saved its user by then, and the item has a different one, another tab must have written it.
   * @type {(user: unknown, savedLogin: Login | null) => void}
   */
  loaded(user, savedLogin) {
    this.lastUser = typeof user === "string" || user === null ? user : false;

    if (savedLogin === this.identity.current && typeof user === "string" && user !== labelOf(savedLogin)) {
      this.replaced = savedLogin;
      this.laterUser = user;
    }
  }

  /** @type {(stored: Author) => boolean} */
  isOfLaterUser({ user }) {
    return this.replaced !== null && user === this.laterUser;
  }

  /**
   * loginOf returns the login of stored data. Data without any name belongs to the current login.
   * @type {(stored: Author) => Login}
   */
  loginOf(stored) {
    return (this.item && loginOfAuthor(stored)) ?? this.identity.current;
  }

  /**
   * authorOf returns the author to store for a login. If nothing is known about its user, the store's last user stands
   * in, but only during the page's first login, because a disconnect may have been a logout.
   * @type {(login: Login) => Author}
   */
  authorOf(login) {
    return authorOfLogin(login) ?? { user: login !== nobody && this.identity.isFirstLogin ? this.lastUser : false };
  }

  /**
   * save makes the current user the store's last user, unless another tab has given it a later one.
   * @returns {void}
   */
  save() {
    const { item } = this;
    const login = this.identity.current;
    if (!item || login === this.replaced) return;

    const { user } = this.authorOf(login);
    if (user !== this.lastUser) item.save(user);
    this.lastUser = user;

    // The write can fail, so only a read shows that the store has had the user. One such read is enough for a login.
    if (labelOf(login) === undefined || savedIn.get(login)?.has(item.key)) return;
    void item.load().then((last) => {
      if (last === user) savedIn.set(login, (savedIn.get(login) ?? new Map()).set(item.key, item.store));
    });
  }
}
