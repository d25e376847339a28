import { clientOf, urlOf } from "./arguments.js";
import { Member, optionsOf } from "./member.js";
import { reloadSoon } from "./reload.js";
import { firstListState, loading } from "./state.js";
import { ChangeThrottle } from "./throttle.js";
import { View } from "./view.js";

/** @import { ListOptions, SkeinList } from "../../index.js" */
/** @import { Hook, HookControls } from "../channel/screen.js" */
/** @import { Source } from "./arguments.js" */

/**
 * ListMember connects one call of useList to its topic. Each subscription of React opens a new list, which loads again.
 * The View keeps the items in between.
 *
 * It has two sets of options: options are those of the latest render, and listOptions are those that the list reads.
 * They differ while the throttle holds back another URL.
 */
export class ListMember extends Member {
  /**
   * @param {Source | null | undefined} source
   * @param {string | null | undefined} topic
   * @param {ListOptions} options
   */
  constructor(source, topic, options) {
    super({ caller: "useList", options }, source, topic, options ?? {});
    this.listOptions = { ...options };
    /** What the component shows. It begins with initialData, and falls back to loading when it must drop its items. */
    this.view = new View(loading, firstListState(topic, options));
    /**
     * The functions that the latest list offers only to its hook, such as one that applies new options at once.
     * @type {HookControls | null}
     */
    this.controls = null;
    /**
     * The list. It is null unless the hook is subscribed.
     * @type {SkeinList | null}
     */
    this.list = null;
    this.throttle = new ChangeThrottle("useList", () => this.applyURL());
    this.reload = () => reloadSoon(() => this.list);

    /** @type {(render: () => void) => () => void} */
    this.subscribe = (render) => {
      if (!source || !topic) return () => {};

      const list = this.open(source, topic);
      this.list = list;
      this.channel = list.channel;
      this.view.render = render;
      list.onChange(() => {
        // The items can now be newer than initialData, so the next list gets none. Strict Mode ends its first list
        // before this call, so the second one still gets it.
        this.listOptions.initialData = undefined;
        this.copyState(list);
      });

      // Initial items are shown at once. In Strict Mode, they would otherwise vanish until the first call of onChange.
      if (this.listOptions.initialData !== undefined) this.copyState(list);

      return () => {
        this.list = this.channel = null;
        // React also unsubscribes when it only hides the component. The view then keeps the items, and uses the
        // controls to learn of a change of the user.
        this.view.keep(this.controls);
        this.throttle.cancel();
        list.leave();
      };
    };
  }

  /**
   * copyState shows the list's state. An empty list that is loading keeps its array, so that React need not render.
   * @type {(list: SkeinList) => void}
   */
  copyState({ items, status, error }) {
    const isBlank = status === "loading" && items.length === 0;
    this.view.show({ items: isBlank ? loading.items : items, status, error });
  }

  /**
   * open creates a list with the options of the latest render.
   * @type {(source: Source, topic: string) => SkeinList}
   */
  open(source, topic) {
    /** @type {{ list(topic: string, options: ListOptions, hook: Hook): SkeinList }} */
    const client = clientOf(source);
    this.follow();
    this.listOptions.load = /** @type {ListOptions} */ (this.options).load;

    /** @type {Hook["onOpen"]} */
    const onOpen = (controls) => (this.controls = controls);
    // The field component is empty, because the view guards old items, and no earlier login need be remembered. The
    // field stock is false, because a list behaves the same on a stock Socket of phoenix.js as on a SkeinClient.
    return client.list(topic, this.listOptions, { ...this.call, component: {}, stock: false, onOpen });
  }

  /**
   * follow gives the list the options of the latest render, except for another URL.
   * @returns {void}
   */
  follow() {
    const { load, sort, refresh, headers, credentials, onError } = /** @type {ListOptions} */ (this.options);
    const { params, onRestore } = optionsOf(this);
    Object.assign(this.listOptions, { sort, refresh, headers, credentials, onError, params, onRestore });
    if (!this.list || urlOf(load) === urlOf(this.listOptions.load)) this.listOptions.load = load;
  }

  /**
   * rendered takes the options after each render. A function in load is new in each render, so only another URL causes
   * a load.
   * @type {(options: ListOptions) => void}
   */
  rendered(options) {
    const { sort, refresh } = this.listOptions;
    this.options = options ?? {};
    this.follow();

    const url = urlOf(options?.load);
    this.throttle.rendered(url, url !== urlOf(this.listOptions.load));

    // A new value of sort or refresh takes effect at once.
    if (this.list && (options.sort !== sort || !Object.is(options.refresh, refresh))) this.controls?.showOptions();
  }

  /**
   * applyURL loads from the URL of the latest render. It does not call the list's own reload, because a render must not
   * join a closed channel again.
   * @returns {void}
   */
  applyURL() {
    this.listOptions.load = /** @type {ListOptions} */ (this.options).load ?? this.listOptions.load;
    this.channel?.reload();
    this.controls?.showOptions();
  }
}
