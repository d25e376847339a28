/** @import { Connection } from "../connection/connection.js" */

/**
 * EarlyGate holds back the result of an early load until the page is known to have the cookie of expectedUser. The
 * request has carried the cookie of whoever was logged in, who need not be the page's user.
 *
 * Only the attempt to connect that accompanies the load can vouch for it: with a new token of that user, or with the
 * edge's confirmation. A later attempt proves nothing, because the user may have logged in again since the load.
 */
export class EarlyGate {
  /** @param {Connection} connection */
  constructor(connection) {
    /** @private */
    this.connection = connection;
    /**
     * The result that waits, or null.
     * @private
     * @type {{ show: () => void, isVouchedFor: () => boolean } | null}
     */
    this.held = null;
    /**
     * The check of the latest load, until its result has passed or is discarded.
     * @private
     * @type {(() => boolean) | null}
     */
    this.isVouchedFor = null;
  }

  /**
   * Whether a load has begun whose result could not pass at present.
   * @returns {boolean}
   */
  get isShut() {
    return this.isVouchedFor !== null && !this.isVouchedFor();
  }

  /**
   * loadBegins returns the function that takes the result of this load, and shows it now or in a later update.
   * @returns {(show: () => void) => void}
   */
  loadBegins() {
    const { identity, isOpen } = this.connection;
    const { attempt } = identity;
    const needsNoProof = identity.expectedUser === null || this.isConfirmed;

    // The token of an established connection can be hours old.
    const isEstablished = isOpen && identity.hasFirstFrame;

    const isVouchedFor = () => {
      const byToken = !isEstablished && attempt.hasUsersToken;
      const byEdge = attempt === identity.attempt && this.isConfirmed;
      return needsNoProof || byToken || byEdge;
    };
    this.isVouchedFor = isVouchedFor;

    return (show) => {
      this.held = { show, isVouchedFor };
      this.update();
    };
  }

  /**
   * update shows the result that waits, if the token or the edge has vouched for it.
   * @returns {void}
   */
  update() {
    const { held } = this;
    if (!held?.isVouchedFor()) return;

    this.discard();
    const { identity } = this.connection;
    if (identity.mayShowEarlyData(identity.current)) held.show();
  }

  /**
   * discard forgets the result that waits, because another load or another route takes its place.
   * @returns {void}
   */
  discard() {
    this.held = null;
    this.isVouchedFor = null;
  }

  /**
   * Whether an edge has admitted the user on a connection that is known to work.
   * @private
   * @returns {boolean}
   */
  get isConfirmed() {
    const { heartbeats, identity, isOpen } = this.connection;
    return isOpen && identity.hasFirstFrame && !heartbeats.awaitsProof;
  }
}
