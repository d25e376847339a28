/** SkeinError is the error of a call. */
export class SkeinError extends Error {
  name = "SkeinError";

  /**
   * @param {string} message
   * @param {{code: string, uncertain?: boolean, results?: object[]}} details
   */
  constructor(message, { code, uncertain = false, results }) {
    super(message);
    this.code = code;
    this.uncertain = uncertain;
    if (results) this.results = results;
  }

  /**
   * during returns the same error with the failed operation at the beginning of its message.
   * @param {string} operation
   * @returns {SkeinError}
   */
  during(operation) {
    const hint = this.uncertain ? " (a router may have executed the call)" : "";
    return new SkeinError(`${operation}: ${this.message}${hint}`, this);
  }
}
