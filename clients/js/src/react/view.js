import { catchingUp, keptIfEqual } from "./state.js";

/** @import { HookControls } from "../channel/screen.js" */
/** @import { ListState, QueryState } from "./state.js" */

/**
 * deniesData reports whether the route has said that the data is forbidden, missing or gone.
 * @type {(error: ListState["error"]) => boolean}
 */
const deniesData = (error) => [403, 404, 410].includes(error?.status);

/**
 * View is what useList or useQuery shows. It is in one of two states:
 * - following: state is the actual state of the list or query.
 * - keeping: the component was hidden, which has ended its list or query. The view shows the last data as stale, until
 *   the next list or query has loaded, the component unmounts, or the user may have changed.
 * @template {ListState | QueryState} S
 */
export class View {
  /**
   * @param {S} blank the state without data
   * @param {S} first the state on a server, and until the hook has subscribed
   * @param {import("../login/rendered-for.js").DataOwner | null} ownerOfFirst the owner of its data, if it has any
   */
  constructor(blank, first, ownerOfFirst) {
    this.blank = blank;
    this.first = first;
    this.ownerOfFirst = ownerOfFirst;
    /** The state that the hook returns. */
    this.state = first;
    /** This function asks React to render. */
    this.render = () => {};
    /**
     * The latest state of the list or query. While the view keeps data, that data is shown instead.
     * @private
     */
    this.actual = blank;
    /** @private */
    this.isMounted = false;
    /**
     * This function ends the watch for another user. It is set exactly while the view keeps data.
     * @private
     * @type {(() => void) | null}
     */
    this.unwatchUser = null;
  }

  /**
   * mount notes that the component exists, even if it is hidden. It returns the function for the unmount.
   * @returns {() => void}
   */
  mount() {
    this.isMounted = true;
    return () => {
      this.isMounted = false;
      this.release();
    };
  }

  /**
   * show takes a new state of the list or query, and renders.
   * @type {(actual: S) => void}
   */
  show(actual) {
    this.actual = actual;
    if (actual.status !== "loading") this.release();
    this.state = keptIfEqual(this.state, this.unwatchUser ? this.keptState() : actual);
    this.render();
  }

  /**
   * keep is called before the list or query ends. It keeps the data if there is some, and the component is only hidden.
   * controls are the functions that the list or query offers to its hook, of which watchUser reports a change of the
   * user.
   * @type {(controls: HookControls | null) => void}
   */
  keep(controls) {
    if (!this.isMounted) this.render = () => {};
    if (controls && this.isMounted && this.actual.status !== "loading") {
      this.unwatchUser = controls.watchUser(() => this.forget());
    }
    this.show(this.blank);
  }

  /**
   * forget drops the kept data, and renders.
   * @returns {void}
   */
  forget() {
    this.release();
    this.show(this.actual);
  }

  /**
   * release ends the state "keeping", without a render.
   * @private
   * @returns {void}
   */
  release() {
    this.unwatchUser?.();
    this.unwatchUser = null;
  }

  /**
   * keptState returns the kept data as stale. If the route has denied the data, that HTTP status stays in the error,
   * because a component hides its data only for as long as it sees the status.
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
