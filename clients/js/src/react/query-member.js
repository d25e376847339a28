import { ownerOf } from "../login/rendered-for.js";
import { clientOf, currentParams, keyOf, urlOf } from "./arguments.js";
import { reloadSoon } from "./reload.js";
import { firstQueryState, noData } from "./state.js";
import { ChangeThrottle } from "./throttle.js";
import { View } from "./view.js";

/** @import { QueryOptions, RenderedData, SkeinQuery, Topics } from "../../index.js" */
/** @import { Hook, HookControls } from "../channel/screen.js" */
/** @import { Source } from "./arguments.js" */
/** @typedef {QueryOptions & RenderedData<unknown>} Options */

/**
 * QueryMember connects one call of useQuery to its client. Each subscription of React opens a new query, which loads
 * again. The View keeps the data in between.
 *
 * The field latest has the arguments of the latest render, and topicsKey and options have those of the query. changeTo
 * names the difference, and applyChange removes it as soon as the throttle allows.
 */
export class QueryMember {
  /**
   * @param {Source | null | undefined} source
   * @param {Topics} topics
   * @param {Options} options
   */
  constructor(source, topics, options) {
    /** @private */
    this.source = source;
    /**
     * The arguments of the latest render.
     * @private
     */
    this.latest = { topics, options };
    /**
     * The topics that the query has, as a text from keyOf.
     * @private
     */
    this.topicsKey = keyOf(topics);
    /**
     * The options that the query has. It reads them at each load.
     * @private
     */
    this.options = { ...options };
    /**
     * @private
     * @type {SkeinQuery | null}
     */
    this.query = null;
    /** @private */
    this.throttle = new ChangeThrottle("useQuery", () => this.applyChange());
    /**
     * The functions that the latest query offers only to its hook, such as one that changes its URL.
     * @private
     * @type {HookControls | null}
     */
    this.controls = null;
    /**
     * Whether a query has reported its state. Its data can be newer than initialData, so the next query for the same
     * data gets no initialData. Strict Mode ends its first query before that reports, so the second one still gets it.
     * @private
     */
    this.hasReported = false;
    /** What the component shows. It begins with initialData, and falls back to noData when it must drop its data. */
    this.view = new View(noData, firstQueryState(options.initialData), ownerOf("useQuery", options));

    this.reload = () => reloadSoon(() => this.query);
    /** @type {(render: () => void) => () => void} */
    this.subscribe = (render) => {
      if (!source) return () => {};
      this.view.render = render;
      this.open();
      return () => {
        this.throttle.cancel();
        // React also unsubscribes when it only hides the component. The view then keeps the data, and uses the controls
        // to learn of a change of the user.
        this.view.keep(this.controls);
        this.close();
      };
    };
  }

  /**
   * changeTo compares the arguments of a render with those of the query:
   * - "none": the topics and the URL are the same.
   * - "URL": only the URL differs. The old data stays, as stale, until the new data has arrived.
   * - "topics": only the topics differ. The data stays, because it comes from the same URL.
   * - "other data": the topics differ, and the URL differs too or is unknown. The old data must not be shown.
   * @type {(topics: Topics, options: QueryOptions) => "none" | "topics" | "URL" | "other data"}
   */
  changeTo(topics, options) {
    const url = urlOf(options?.load);
    const isSameURL = url === urlOf(this.options.load);
    if (keyOf(topics) === this.topicsKey) return isSameURL ? "none" : "URL";
    return isSameURL && url !== undefined ? "topics" : "other data";
  }

  /**
   * rendered takes the arguments after each render.
   * @type {(topics: Topics, options: Options) => void}
   */
  rendered(topics, options) {
    this.latest = { topics, options };
    if (!this.query) return;

    const differs = this.changeTo(topics, options) !== "none";
    if (!differs) this.followOptions();

    // The throttle calls applyChange if the arguments differ. It slows down while each render has another key.
    const renderKey = JSON.stringify([keyOf(topics), urlOf(options?.load)]);
    this.throttle.rendered(renderKey, differs);
  }

  /**
   * followOptions gives the query the options of the latest render.
   * @private
   * @returns {void}
   */
  followOptions() {
    const { load, loadEarly, refresh, headers, credentials, onError } = this.latest.options;
    const params = () => currentParams(this.latest.options);
    const isNewRefresh = !Object.is(refresh, this.options.refresh);
    Object.assign(this.options, { load, loadEarly, refresh, headers, credentials, onError, params });
    if (isNewRefresh) this.controls?.showOptions();
  }

  /**
   * applyChange gives the query the topics and the URL of the latest render, or replaces it by a query for other data.
   * @private
   * @returns {void}
   */
  applyChange() {
    const { topics, options } = this.latest;
    const change = this.changeTo(topics, options);
    if (change === "other data") {
      this.close();
      this.open();
    } else {
      this.controls?.change(change === "URL" ? { load: options.load } : { topics });
      this.topicsKey = keyOf(topics);
      this.followOptions();
      // The latest render has shown the change as pending, so React must render even if the query's state is the same.
      this.view.state = { ...this.view.state };
    }
    this.copyState();
  }

  /**
   * open creates a query with the arguments of the latest render.
   * @private
   * @returns {void}
   */
  open() {
    if (!this.source) return;

    /** @type {{ query(topics: Topics, options: QueryOptions, hook: Hook): SkeinQuery }} */
    const client = clientOf(this.source);
    const { topics, options } = this.latest;
    if (this.changeTo(topics, options) === "other data") {
      this.view.forget();
      this.hasReported = false;
    }
    this.topicsKey = keyOf(topics);
    this.followOptions();
    this.options.initialData = this.hasReported ? undefined : options.initialData;
    this.options.renderedFor = options.renderedFor;

    /** @type {Hook["onOpen"]} */
    const onOpen = (controls) => (this.controls = controls);

    // The field component is empty, because the view guards old data, and no earlier login need be remembered. The
    // field stock is false, because a query behaves the same on a stock Socket of phoenix.js as on a SkeinClient.
    const hook = { caller: "useQuery", options, component: {}, stock: false, onOpen };
    this.query = client.query(topics, this.options, hook);
    this.query.onChange(() => {
      this.hasReported = true;
      this.copyState();
    });

    // Initial data is shown at once. In Strict Mode, it would otherwise vanish until the first call of onChange.
    if (this.options.initialData !== undefined) this.copyState();
  }

  /**
   * @private
   * @returns {void}
   */
  close() {
    this.query?.leave();
    this.query = null;
  }

  /**
   * @private
   * @returns {void}
   */
  copyState() {
    const { data, status, error } = this.query ?? noData;
    this.view.show({ data, status, error });
  }
}
