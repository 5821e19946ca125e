// The arithmetic of Go's package bucket, for rates in code. Times are in nanoseconds.

import { Quota } from "./quota.js";

export interface Limit {
  /** Undefined for a token bucket. */
  algorithm: "sliding" | "paced" | "quota" | undefined;
  count: bigint;
  /** For a quota, the length of its longest window. */
  period: bigint;
  burst: bigint;
}

/** The usage of one key under one limit. Call `advance` before the other methods. */
export interface Counter {
  /** The number of records, which determines its memory. */
  readonly length: number;
  advance(now: bigint): void;
  /** Continues under another limit, and reports whether it can. */
  adopt(limit: Limit): boolean;
  used(): bigint;
  remaining(): bigint;
  /** Returns the time until a cost fits, or undefined if it never does. */
  retryAfter(cost: bigint): bigint | undefined;
  resetAfter(): bigint;
  charge(cost: bigint): void;
  refund(cost: bigint, chargedAt: bigint): void;
}

const MAX_WAIT = 600_000_000_000n;
const MAX_EXACT_COUNT = 1000n;
const MAX_LOWS = 8;
const AGE_RESOLUTION = 1_000_000n; // a refund rounds up the age of its charge

const min = (a: bigint, b: bigint): bigint => (a < b ? a : b);
const max = (a: bigint, b: bigint): bigint => (a > b ? a : b);
const divideUp = (a: bigint, b: bigint): bigint => (b === 0n ? 0n : (a + b - 1n) / b);

/** Returns the backlog behind which a pacer still admits, in tokens times the period. */
function maxBacklog({ count, period, burst }: Limit): bigint {
  return min(burst * period, MAX_WAIT * count);
}

/** Returns how many requests a limit admits at once. */
export function capacityOf(limit: Limit): bigint {
  if (limit.algorithm !== "paced") {
    return limit.burst;
  }
  return limit.count === 0n ? 0n : maxBacklog(limit) / limit.period + 1n;
}

/** Reports whether a limit regains its tokens one by one. */
export function refills({ algorithm }: Limit): boolean {
  return algorithm === undefined || algorithm === "paced";
}

export function windowOf(limit: Limit): bigint {
  return refills(limit) ? divideUp(capacityOf(limit) * limit.period, limit.count) : limit.period;
}

/** Returns an up-to-date counter for a limit, which has the usage of `previous`. */
export function counterFor(limit: Limit, now: bigint, previous?: Counter): Counter {
  previous?.advance(now);
  if (previous?.adopt(limit)) {
    return previous;
  }
  if (limit.algorithm === "quota") {
    return new Quota(limit, now);
  }
  const counter = limit.algorithm === "sliding" ? new SlidingWindow(limit, now) : new Bucket(limit, now);
  const used = min(previous?.used() ?? 0n, capacityOf(limit));
  if (used > 0n) {
    counter.charge(used);
  }
  return counter;
}

/** A token bucket or pacer. */
class Bucket implements Counter {
  #asked: Limit; // a lowered rate applies from the next charge, or old usage could block the key for long
  #deficit = 0n; // in tokens times the period
  #lows: { at: bigint; deficit: bigint }[] = []; // rising deficits before recent charges, which cap refunds

  constructor(private limit: Limit, private now: bigint) {
    this.#asked = limit;
  }

  get length(): number {
    return this.#lows.length;
  }

  advance(now: bigint): void {
    if (now > this.now) {
      this.#deficit = max(this.#deficit - (now - this.now) * this.limit.count, 0n);
      this.now = now;
    }
  }

  adopt(limit: Limit): boolean {
    const { algorithm, count, period } = this.limit;
    if (limit.algorithm !== algorithm) {
      return false;
    }
    this.#asked = limit;
    if (limit === this.limit) {
      return true;
    }
    if (count * limit.period > limit.count * period) {
      const burst = algorithm === "paced" ? maxBacklog(limit) / limit.period : limit.burst;
      this.limit = { algorithm, count, period, burst };
    } else {
      this.#switchTo(limit);
    }
    return true;
  }

  used(): bigint {
    return divideUp(this.#deficit, this.limit.period);
  }

  remaining(): bigint {
    const room = this.#room(1n);
    return room < 0n || capacityOf(this.limit) === 0n ? 0n : room / this.limit.period + 1n;
  }

  retryAfter(cost: bigint): bigint | undefined {
    const { algorithm, count, burst } = this.limit;
    const missing = max(-this.#room(cost), 0n);
    const never = algorithm === "paced" ? count === 0n : cost > burst || (missing > 0n && count === 0n);
    return never ? undefined : divideUp(missing, count);
  }

  resetAfter(): bigint {
    return divideUp(this.#deficit, this.limit.count);
  }

  charge(cost: bigint): void {
    this.#switchTo(this.#asked);
    const deficit = this.#deficit;
    this.#lows = this.#lows.filter((low) => low.deficit < deficit);
    this.#lows.push({ at: this.now, deficit });
    const [first, second] = this.#lows;
    if (first && second && this.#lows.length > MAX_LOWS) {
      second.deficit = first.deficit; // merging them can only reduce a refund
      this.#lows.shift();
    }
    this.#deficit += cost * this.limit.period;
  }

  /** Returns only the part of the cost that has not been refilled since. */
  refund(cost: bigint, chargedAt: bigint): void {
    const { count, period } = this.limit;
    const later = this.#lows.filter((low) => low.at > chargedAt + AGE_RESOLUTION);
    let amount = min(cost * period, this.#deficit);
    for (const low of later) {
      amount = min(amount, max(low.deficit, cost * period - (low.at - chargedAt) * count));
    }
    for (const low of later) {
      low.deficit = max(low.deficit - amount, 0n);
    }
    this.#deficit -= amount;
  }

  /** Returns a negative number if the cost does not fit. A pacer admits any cost, and delays later requests. */
  #room(cost: bigint): bigint {
    const { algorithm, burst, period } = this.limit;
    return (algorithm === "paced" ? maxBacklog(this.limit) : (burst - cost) * period) - this.#deficit;
  }

  #switchTo(limit: Limit): void {
    if (limit.period !== this.limit.period) {
      this.#deficit = divideUp(this.#deficit * limit.period, this.limit.period);
      this.#lows = [{ at: this.now, deficit: 0n }];
    }
    this.limit = limit;
  }
}

/** A log of admissions. Above MAX_EXACT_COUNT, an entry collects those of a sixteenth of the period. */
class SlidingWindow implements Counter {
  #entries: { at: bigint; cost: bigint }[] = [];
  #used = 0n;

  constructor(private limit: Limit, private now: bigint) {}

  get length(): number {
    return this.#entries.length;
  }

  advance(now: bigint): void {
    this.now = max(this.now, now);
    while (this.#entries[0] && this.#untilExpiry(this.#entries[0].at) <= 0n) {
      this.#used -= this.#entries[0].cost;
      this.#entries.shift();
    }
  }

  adopt(limit: Limit): boolean {
    if (limit.algorithm !== "sliding" || limit.period !== this.limit.period) {
      return false;
    }
    this.limit = limit;
    return true;
  }

  used(): bigint {
    return this.#used;
  }

  remaining(): bigint {
    return max(this.limit.burst - this.#used, 0n);
  }

  retryAfter(cost: bigint): bigint | undefined {
    let missing = this.#used + cost - this.limit.burst;
    if (missing <= 0n) {
      return 0n;
    }
    for (const entry of this.#entries) {
      missing -= entry.cost;
      if (missing <= 0n) {
        return this.#untilExpiry(entry.at);
      }
    }
    return undefined;
  }

  resetAfter(): bigint {
    const newest = this.#entries.at(-1);
    return newest ? this.#untilExpiry(newest.at) : 0n;
  }

  charge(cost: bigint): void {
    const newest = this.#entries.at(-1);
    if (newest && newest.at >= this.now) {
      newest.cost += cost;
    } else {
      const span = this.limit.burst > MAX_EXACT_COUNT ? this.limit.period / 16_000n * 1000n : 0n;
      this.#entries.push({ at: this.now + span, cost });
    }
    this.#used += cost;
  }

  refund(cost: bigint, chargedAt: bigint): void {
    if (this.#untilExpiry(chargedAt) <= 0n) {
      return;
    }
    const later = this.#entries.filter(({ at }) => at >= chargedAt);
    const earlier = this.#entries.filter(({ at }) => at < chargedAt);
    for (const entry of [...later, ...earlier.reverse()]) {
      const amount = min(cost, entry.cost);
      entry.cost -= amount;
      this.#used -= amount;
      cost -= amount;
    }
    this.#entries = this.#entries.filter((entry) => entry.cost > 0n);
  }

  #untilExpiry(at: bigint): bigint {
    return at + this.limit.period - this.now;
  }
}
