// Keeps the pages of a popular topic from overloading the application's backend. This file only calculates, and
// schedule.js applies its results. All times are in milliseconds.
//
// All pages of a topic, its crowd, receive a change at the same moment, and each then loads its data again. To keep the
// requests apart, each page first waits for place * spread. Pages cannot talk to each other, so each one must infer
// from the durations of its own loads whether the usual spread is long enough.
//
//   spread   The period over which the pages begin their loads.
//   place    A random number from 0 to 1, which says where in that period this page begins.
//   wait     How much longer a load has taken than the page's fastest one.
//   queue    The wait of the last page, if requests arrive faster than the backend serves them.
//
// For example, loads at the places 0.2, 0.5 and 0.9 wait for 400, 1,000 and 1,800 ms. The wait grows with the place,
// which reveals a queue of 2,000 ms. With a usual spread of 1,200 ms, the backend thus needs 3,200 ms for all pages,
// and the page raises its spread to 1.5 times that.

/**
 * @typedef {object} Sample a load that has followed a change
 * @property {number} place when it began, from 0 for the first page of the topic to 1 for the last
 * @property {number} duration
 */

// A shorter queue than this is no reason to show changes later.
const shortestQueue = 700;
// A load that takes this much longer than the fastest one has waited in a queue.
export const normalVariation = 250;
// The search for a queue needs at least this many loads, and remembers at most that many.
const fewestSamples = 3;
const mostSamples = 10;
// The part of the durations' variance that a queue need not explain. With less, one disturbed change hides the queue
// from most pages. With more, an uneven network passes for a queue more often.
const tolerance = 0.1;
// The spread is this many times as long as the backend needs for all pages, which leaves a third for other requests.
const headroom = 1.5;
const longestSpread = 30_000;
// One in this many loads checks whether the crowd is still there. More frequent checks would stall the backend.
const loadsPerCheck = 25;
// A spread counts as helpful if a load waits less than this part of what it would wait if no page were spreading.
const partLeftBySpread = 0.8;
// Watching pages and the network cause short waits at any place. So a wait below this part of the queue never
// counts as a sign that the spread is useless.
const harmlessPart = 0.25;

/**
 * Places draws the places of a page. It divides the spread into an early, a middle and a late section, and uses each
 * once in a round of three changes. Independent places often lie so close together that a small disturbance hides the
 * queue. The order is random, so that the pages still begin evenly, and a network with a rhythm of its own does not
 * keep matching it.
 */
export class Places {
  constructor() {
    /**
     * The sections of the spread that remain in this round. There is one for each sample that a Crowd needs.
     * @private
     * @type {number[]}
     */
    this.sections = [];
    /**
     * The index in sections of the latest place.
     * @private
     */
    this.drawn = 0;
  }

  /**
   * draw returns a place from 0 to 1, in one of the remaining sections.
   * @returns {number}
   */
  draw() {
    if (this.sections.length === 0) this.sections = [...Array(fewestSamples).keys()];

    // One random number chooses both the section, with its whole part, and the place within it, with its fraction.
    const position = Math.random() * this.sections.length;
    this.drawn = Math.floor(position);
    const withinSection = position - this.drawn;
    return (this.sections[this.drawn] + withinSection) / fewestSamples;
  }

  /** used removes the section of the latest place from this round. */
  used() {
    this.sections.splice(this.drawn, 1);
  }
}

/**
 * Crowd decides whether a page needs a longer spread than the usual one. It has two states:
 *
 *   watching    spread is 0, so the page uses the usual spread. loaded collects samples until they show a queue. A slow
 *               load alone proves nothing, because the route or the network may be slow. Only in a queue does a later
 *               place mean a longer wait.
 *   spreading   spread is above 0. After each load, reconsider returns to watching if the spread has not helped, or if
 *               a check has found that it is no longer needed.
 *
 * A spread hides the queue, so fast loads do not prove that the crowd has gone. A spreading page therefore makes an
 * occasional load a check, which begins directly after the loads of the watching pages. If the check does not wait, the
 * backend has room for one more watching page. So the loads after a change begin in this order:
 *
 *   0                  usualSpread                               spread
 *   | watching pages   | checks | other loads of spreading pages |
 *
 * Invariant: samples is empty while the page is spreading, and the other fields matter only then.
 */
export class Crowd {
  constructor() {
    /**
     * The longer spread of this page, or 0 while it is watching.
     * @private
     */
    this.spread = 0;
    /**
     * The wait at the end of the queue that has caused the spread.
     * @private
     */
    this.queue = 0;
    /**
     * The latest loads while watching, oldest first.
     * @private
     * @type {Sample[]}
     */
    this.samples = [];
    /**
     * The number of loads before the next check. If it is 0, the next load is a check.
     * @private
     */
    this.loadsBeforeCheck = 0;
    /**
     * The shortest wait since the previous check. It is above 0 if the route or the network has become slower.
     * @private
     */
    this.shortestWait = 0;
  }

  /**
   * delayAt returns the time from a change to the next load.
   * @type {(place: number, usualSpread: number) => number}
   */
  delayAt(place, usualSpread) {
    if (this.spread <= usualSpread) return place * usualSpread;

    // The checks are one in loadsPerCheck of the loads, so they get that share of the time.
    const timeForChecks = Math.min(this.queue, this.spread - usualSpread) / loadsPerCheck;
    if (this.loadsBeforeCheck === 0) return usualSpread + place * timeForChecks;

    const earliest = usualSpread + timeForChecks;
    return earliest + place * (this.spread - earliest);
  }

  /**
   * loaded learns from a finished load, and can change the state. fastest is the duration of the page's fastest load.
   * @type {(sample: Sample, fastest: number, usualSpread: number) => void}
   */
  loaded(sample, fastest, usualSpread) {
    if (this.spread > 0) return this.reconsider(sample.duration - fastest, sample.place, usualSpread);

    this.samples = [...this.samples, sample].slice(-mostSamples);

    // One slow load can be chance, and a short queue is not worth a delay.
    const waits = this.samples.map(({ duration }) => duration - fastest);
    const slow = waits.filter((wait) => wait > normalVariation);
    if (waits.length < fewestSamples || slow.length < 2 || Math.max(...slow) < shortestQueue) return;

    // The evidence begins with the first slow load, because the other pages may not have been there during the earlier
    // fast ones. It always has at least fewestSamples loads.
    const first = Math.min(waits.indexOf(slow[0]), waits.length - fewestSamples);
    const evidence = this.samples.slice(first);

    // If the pages have opened together, even the fastest load has waited. So the second try counts the whole duration
    // of each load as a wait.
    this.queue = queueIn(evidence, fastest) || queueIn(evidence, 0);
    if (this.queue === 0) return;

    const timeToServeAll = usualSpread + this.queue;
    this.spread = Math.min(headroom * timeToServeAll, longestSpread);
    this.loadsBeforeCheck = Math.floor(Math.random() * loadsPerCheck); // the pages must not check together
    this.shortestWait = 0;
    this.samples = [];
  }

  /**
   * reconsider returns to watching if the spread does not help, or if the backend no longer needs it.
   * @private
   * @type {(wait: number, place: number, usualSpread: number) => void}
   */
  reconsider(wait, place, usualSpread) {
    // Even if no other page were spreading, the queue would shrink from the end of the usual spread on, and this load
    // would wait for queue - drained. A wait of about that length or more shows that the spread achieves nothing, or
    // that the waits have another cause, such as the network.
    const drained = this.delayAt(place, usualSpread) - usualSpread;
    const hasHelped = wait < Math.max(partLeftBySpread * (this.queue - drained), harmlessPart * this.queue);

    // A check is compared with the best load since the previous check, so that a slow route does not look like a queue.
    const isCheck = this.loadsBeforeCheck === 0;
    const hasFoundRoom = isCheck && wait - this.shortestWait <= normalVariation;
    if (!hasHelped || hasFoundRoom || this.spread <= usualSpread) this.spread = 0;

    if (isCheck) {
      this.loadsBeforeCheck = loadsPerCheck - 1;
      this.shortestWait = Infinity;
    } else {
      this.loadsBeforeCheck--;
      this.shortestWait = Math.min(this.shortestWait, wait);
    }
  }
}

/**
 * queueIn returns how long the last page waits, or 0 unless the waits are proportional to the places. It fits the line
 * wait = queue * place, and accepts it if it explains nearly all of the variance. The argument withoutQueue is the
 * duration of a load that does not wait.
 * @type {(samples: Sample[], withoutQueue: number) => number}
 */
function queueIn(samples, withoutQueue) {
  const waits = samples.map(({ duration }) => duration - withoutQueue);
  const queue = sumOf(waits) / sumOf(samples.map(({ place }) => place));

  const average = sumOf(waits) / waits.length;
  const variance = sumOf(waits.map((wait) => (wait - average) ** 2));
  const unexplained = sumOf(samples.map(({ place }, i) => (waits[i] - queue * place) ** 2));
  return unexplained < tolerance * variance ? queue : 0;
}

/** @type {(values: number[]) => number} */
const sumOf = (values) => values.reduce((sum, value) => sum + value, 0);
