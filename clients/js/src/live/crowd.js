// Whether a page's loads wait behind those of other pages. This file only calculates.
//
// All pages of a topic receive a change at the same moment. Each page then waits for a random part of a time, which is
// called the spread. That part, from 0 to 1, is the page's place. If the app cannot serve the pages as fast as they
// come, a queue forms, and they need a longer spread. All times are in milliseconds.

/**
 * @typedef {object} Sample a load that has followed a change
 * @property {number} place when it began, from 0 for the first page of the topic to 1 for the last
 * @property {number} duration
 */

// A queue is measured by the wait at its end. One that is shorter than this is no reason to show changes later.
const shortestQueue = 700;
// A load that takes this much longer than the fastest one has waited in a queue.
export const normalVariation = 250;
// The search for a queue needs at least this many loads, and remembers at most that many.
const fewestSamples = 3;
const mostSamples = 10;
// The part of the durations' variance that a queue need not explain. With less, one disturbed change hides the queue
// from most pages. With more, an uneven network passes for a queue more often.
const tolerance = 0.1;
// The spread is this many times as long as the app needs for all pages, which leaves a third for its other requests.
const headroom = 1.5;
const longestSpread = 30_000;
// One in this many loads checks whether the crowd is still there. More frequent checks would stall the app.
const loadsPerCheck = 25;
// A spread counts as helpful if a load waits less than this part of what it would wait if no other page had a spread.
const partLeftBySpread = 0.8;
// Pages without a spread and the network cause short waits at any place. So a wait below this part of the queue never
// counts as a sign that the spread is useless.
const harmlessPart = 0.25;

/**
 * Places gives a page an early, a middle and a late place in each round of three changes. Independent places often lie
 * so close together that a small disturbance hides the queue. The order is random, so that the pages still begin
 * evenly, and a network with a rhythm of its own does not keep matching it.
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
    if (this.sections.length === 0) this.sections = Array.from({ length: fewestSamples }, (_, section) => section);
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
 * Crowd finds the time over which the pages of a topic must spread their loads. A slow load alone proves nothing,
 * because the route or the network may be slow. But each page begins at a random place after a change, and only in a
 * queue does a later place mean a longer wait. The page spreads its loads once its latest ones show that pattern.
 *
 * A spread hides the queue, so fast loads do not prove that the crowd has gone. A check is a load that begins directly
 * after those of the pages without a spread. Unless it waits, the app has room for one more such page.
 *
 * So a Crowd has two states. While spread is 0, it collects samples and looks for a queue. Above 0, it reconsiders the
 * spread after each load.
 */
export class Crowd {
  constructor() {
    /**
     * The time over which this page spreads its loads, or 0 while it knows of no queue.
     * @private
     */
    this.spread = 0;
    /**
     * The wait at the end of the queue that has caused the spread.
     * @private
     */
    this.queue = 0;
    /**
     * The latest loads without a spread, oldest first.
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

    // The pages without a spread come first, then the checks, and then all others.
    const timeForChecks = Math.min(this.queue, this.spread - usualSpread) / loadsPerCheck;
    if (this.loadsBeforeCheck === 0) return usualSpread + place * timeForChecks;

    const earliest = usualSpread + timeForChecks;
    return earliest + place * (this.spread - earliest);
  }

  /**
   * loaded takes a load, the duration of the fastest one, and the spread that pages have without a queue.
   * @type {(sample: Sample, fastest: number, usualSpread: number) => void}
   */
  loaded(sample, fastest, usualSpread) {
    if (this.spread > 0) return this.reconsider(sample.duration - fastest, sample.place, usualSpread);

    this.samples = [...this.samples, sample].slice(-mostSamples);

    // One slow load can be chance, and a short queue is not worth a delay.
    const slow = this.samples.filter(({ duration }) => duration - fastest > normalVariation);
    const hasWaitedLong = slow.some(({ duration }) => duration - fastest >= shortestQueue);
    if (this.samples.length < fewestSamples || slow.length < 2 || !hasWaitedLong) return;

    // The evidence begins with the first slow load, because the other pages may not have been there during the earlier
    // fast ones. It always has at least fewestSamples loads.
    const first = Math.min(this.samples.indexOf(slow[0]), this.samples.length - fewestSamples);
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
   * reconsider ends a spread that does not help, or that the app no longer needs.
   * @private
   * @type {(wait: number, place: number, usualSpread: number) => void}
   */
  reconsider(wait, place, usualSpread) {
    // A queue drains after the usual spread. So a long wait at a late place has another cause, such as the network.
    const drained = this.delayAt(place, usualSpread) - usualSpread;
    const hasHelped = wait < Math.max(partLeftBySpread * (this.queue - drained), harmlessPart * this.queue);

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
