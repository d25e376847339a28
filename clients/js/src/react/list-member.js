import { ownerOf } from "../login/rendered-for.js";
import { clientOf, urlOf } from "./arguments.js";
import { Member, optionsOf } from "./member.js";
import { reloadSoon } from "./reload.js";
import { firstListState, loading } from "./state.js";
import { ChangeThrottle } from "./throttle.js";
import { View } from "./view.js";

/** @import { ListOptions, RenderedData, SkeinList } from "../../index.js" */
/** @import { Hook, HookControls } from "../channel/screen.js" */
/** @import { Source } from "./arguments.js" */

/**
 * ListMember connects one call of useList to a list of the client. It opens the list, passes it the options of each
 * render, and copies the list's state into a View, which the component shows. From Member it inherits send and push,
 * and it replaces subscribe.
 *
 * It has two states, between which React can switch many times, as in Strict Mode or with <Activity>:
 *
 *   subscribed     list and channel are set. Each subscription opens a new list, which loads its items again.
 *   unsubscribed   list and channel are null. If the component is only hidden, the view keeps the last items.
 *
 * Invariants:
 * - options are those of the latest render. listOptions is the one object that each list reads, so it changes in place.
 * - A render updates listOptions at once, except for a new URL in load. That waits for the throttle, because a URL that
 *   differs in each render would otherwise cause endless loads.
 * - Once a list has reported a change, initialData is outdated, and no later list gets it.
 */
export class ListMember extends Member {
  /**
   * @param {Source | null | undefined} source
   * @param {string | null | undefined} topic
   * @param {ListOptions & RenderedData<unknown>} options
   */
  constructor(source, topic, options) {
    super({ caller: "useList", options }, source, topic, options ?? {});
    this.listOptions = { ...options };
    /** What the component shows. It begins with initialData, and falls back to loading when it must drop its items. */
    this.view = new View(loading, firstListState(topic, options), ownerOf("useList", options));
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
      this.attach(list, render);
      return () => this.detach(list);
    };
  }

  /**
   * attach begins the state "subscribed", in which the view follows the list.
   * @type {(list: SkeinList, render: () => void) => void}
   */
  attach(list, render) {
    this.list = list;
    this.channel = list.channel;
    this.view.render = render;
    list.onChange(() => {
      // Strict Mode ends its first list before any change, so its second list still gets initialData.
      this.listOptions.initialData = undefined;
      this.copyState(list);
    });

    // Initial items are shown at once. In Strict Mode, they would otherwise vanish until the first call of onChange.
    if (this.listOptions.initialData !== undefined) this.copyState(list);
  }

  /**
   * detach ends the list. React also unsubscribes when it only hides the component. The view then keeps the items, and
   * uses the controls to learn of a change of the user.
   * @type {(list: SkeinList) => void}
   */
  detach(list) {
    this.list = this.channel = null;
    this.view.keep(this.controls);
    this.throttle.cancel();
    list.leave();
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
    this.copyOptions();
    this.listOptions.load = /** @type {ListOptions} */ (this.options).load;

    /** @type {Hook} */
    const hook = {
      ...this.call,
      /** No earlier login need be remembered here, because the view guards the old items. */
      component: {},
      /** A list behaves the same on an ordinary Socket of phoenix.js as on a SkeinClient. */
      stock: false,
      onOpen: (controls) => (this.controls = controls),
    };
    return client.list(topic, this.listOptions, hook);
  }

  /**
   * copyOptions copies the options of the latest render into listOptions. It leaves a new URL to applyURL.
   * @returns {void}
   */
  copyOptions() {
    const { load, sort, refresh, headers, credentials, onError } = /** @type {ListOptions} */ (this.options);
    const { params, onRestore } = optionsOf(this);
    Object.assign(this.listOptions, { sort, refresh, headers, credentials, onError, params, onRestore });

    const isNewURL = urlOf(load) !== urlOf(this.listOptions.load);
    if (!this.list || !isNewURL) this.listOptions.load = load;
  }

  /**
   * rendered takes the options after each render. A function in load is new in each render, so only another URL causes
   * a load.
   * @type {(options: ListOptions) => void}
   */
  rendered(options) {
    const { sort, refresh } = this.listOptions;
    this.options = options ?? {};
    this.copyOptions();

    const url = urlOf(options?.load);
    const isNewURL = url !== urlOf(this.listOptions.load);
    this.throttle.rendered(url, isNewURL); // calls applyURL, now or later

    // A new value of sort or refresh takes effect at once.
    if (!this.list) return;
    if (options.sort !== sort || !Object.is(options.refresh, refresh)) this.controls?.showOptions();
  }

  /**
   * applyURL loads from the URL of the latest render. It reloads the channel instead of the list. The list's reload
   * would also rejoin a channel that the server has closed, which a render must not do.
   * @returns {void}
   */
  applyURL() {
    this.listOptions.load = /** @type {ListOptions} */ (this.options).load ?? this.listOptions.load;
    this.controls?.change({ load: this.listOptions.load });
    this.channel?.reload();
    this.controls?.showOptions();
  }
}
