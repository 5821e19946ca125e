// Counts a quota in calendar windows of UTC, as Go's package bucket does.

import type { Counter, Limit } from "./counters.js";

const DAY_MS = 86_400_000;

/** 1970 began on a Thursday, and a week begins on Monday. */
const WEEK_OFFSET_MS = 3 * DAY_MS;

/** Returns the start and end of the window that contains a Unix time. All are in milliseconds. */
function windowAt(longestMs: number, at: number): [number, number] {
  if (longestMs <= 7 * DAY_MS) {
    const start = at - (at + WEEK_OFFSET_MS) % longestMs;
    return [start, start + longestMs];
  }
  const date = new Date(at);
  const year = date.getUTCFullYear();
  const month = date.getUTCMonth();
  return longestMs === 31 * DAY_MS
    ? [Date.UTC(year, month), Date.UTC(year, month + 1)]
    : [Date.UTC(year, 0), Date.UTC(year + 1, 0)];
}

/** Unlike the other counters, it follows the wall clock. */
export class Quota implements Counter {
  readonly length = 0;
  /** The end of the window, in Unix milliseconds. */
  end = -Infinity;
  #start = -Infinity;
  #wall = 0;
  #used = 0n;

  constructor(private limit: Limit, private now: bigint) {
    this.advance(now);
  }

  advance(now: bigint): void {
    this.now = now;
    this.#wall = Date.now();
    if (this.#wall >= this.#start && this.#wall < this.end) {
      return;
    }
    if (this.#wall >= this.end) {
      this.#used = 0n;
    }
    const window = windowAt(Number(this.limit.period) / 1e6, this.#wall);
    // After a step back into the previous window, nothing must be admitted twice. After a larger one, the
    // clock was wrong before, and the usage moves to the current window.
    if (window[1] !== this.#start) {
      [this.#start, this.end] = window;
    }
  }

  /** Always succeeds, because each period has its own counter. */
  adopt(limit: Limit): boolean {
    this.limit = limit;
    return true;
  }

  used(): bigint {
    return this.#used;
  }

  remaining(): bigint {
    return this.#used < this.limit.count ? this.limit.count - this.#used : 0n;
  }

  retryAfter(cost: bigint): bigint | undefined {
    if (cost > this.limit.count) {
      return undefined;
    }
    return cost <= this.remaining() ? 0n : this.resetAfter();
  }

  resetAfter(): bigint {
    return this.#used > 0n ? BigInt(this.end - this.#wall) * 1_000_000n : 0n;
  }

  charge(cost: bigint): void {
    this.#used += cost;
  }

  /** Ignores a cost that was charged in an earlier window. */
  refund(cost: bigint, chargedAt: bigint): void {
    if (Number(this.now - chargedAt) / 1e6 <= Math.max(this.#wall - this.#start, 0)) {
      this.#used -= cost < this.#used ? cost : this.#used;
    }
  }
}
