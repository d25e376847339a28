import { catchingUp, keptIfEqual } from "./state.js";

/** @import { HookControls } from "../channel/screen.js" */
/** @import { ListState, QueryState } from "./state.js" */

/** @type {(error: ListState["error"]) => boolean} */
const deniesData = (error) => [403, 404, 410].includes(error?.status);

/**
 * View is what useList or useQuery shows. A hidden component has no list or query, so the view keeps the last data as
 * stale, until the next list or query has loaded or the user may have changed.
 * @template {ListState | QueryState} S
 */
export class View {
  /**
   * @param {S} blank the state without data
   * @param {S} first the state on a server, and until the hook has subscribed
   */
  constructor(blank, first) {
    this.blank = blank;
    this.first = first;
    this.state = first;
    this.render = () => {};
    /**
     * The latest state of the list or query, which the kept data covers.
     * @private
     */
    this.actual = blank;
    /** @private */
    this.isMounted = false;
    /**
     * It is set exactly while data is kept.
     * @private
     * @type {(() => void) | null}
     */
    this.unwatchUser = null;
  }

  /** @returns {() => void} */
  mount() {
    this.isMounted = true;
    return () => {
      this.isMounted = false;
      this.release();
    };
  }

  /** @type {(actual: S) => void} */
  show(actual) {
    this.actual = actual;
    if (actual.status !== "loading") this.release();
    this.state = keptIfEqual(this.state, this.unwatchUser ? this.keptState() : actual);
    this.render();
  }

  /**
   * keep precedes the end of the list or query.
   * @type {(controls: HookControls | null) => void}
   */
  keep(controls) {
    if (!this.isMounted) this.render = () => {};
    if (controls && this.isMounted && this.actual.status !== "loading") {
      this.unwatchUser = controls.watchUser(() => this.forget());
    }
    this.show(this.blank);
  }

  /** @returns {void} */
  forget() {
    this.release();
    this.show(this.actual);
  }

  /**
   * @private
   * @returns {void}
   */
  release() {
    this.unwatchUser?.();
    this.unwatchUser = null;
  }

  /**
   * The status of a refusal stays, because the component would otherwise show the data again.
   * @private
   * @returns {S}
   */
  keptState() {
    const { actual, state } = this;
    const error = actual.error ?? catchingUp.error;
    const staysDenied = deniesData(state.error) && !deniesData(error);
    return { ...state, status: "stale", error: staysDenied ? { ...error, status: state.error?.status } : error };
  }
}
