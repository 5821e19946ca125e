// Rates with several windows, as in Go's policy.ParseWindows. rates.json tests both.

import type { Limit } from "./counters.js";
import { CALENDARS, parseExactRate, parseQuota } from "./rate.js";

export type Window = Omit<Limit, "burst">;

const MAX_WINDOWS = 8;

// As at a node, a key has a counter for each class of periods: PERIOD_UNIT times a power of two.
const PERIOD_UNIT = 125_000_000n;
const LAST_RATE_CLASS = 29;

// Each period of quotas has a further class.
const QUOTA_PERIODS = [...CALENDARS.keys()];
export const LAST_CLASS = LAST_RATE_CLASS + QUOTA_PERIODS.length;

const UNITS = Object.entries({ d: 86_400e9, h: 3600e9, min: 60e9, s: 1e9, ms: 1e6, us: 1e3 });

/** Replaces the commas between windows with semicolons. One after a digit belongs to a count. */
export function withSemicolons(text: string): string {
  return text.replace(/(\D),/g, "$1;");
}

/** Returns the windows of a rate such as "5/s; 1000/d", shortest first. It throws a TypeError for an invalid one. */
export function parseWindows(text: unknown, what = "rate"): [Window, ...Window[]] {
  const parts = typeof text === "string" ? withSemicolons(text).split(";", MAX_WINDOWS + 1) : [text];
  if (parts.length > MAX_WINDOWS) {
    throw new TypeError(`drossel: ${what} has too many windows, want at most ${MAX_WINDOWS}`);
  }
  const all = parts.map((part, i) => parseExactRate(part, parts.length > 1 ? `window ${i + 1} of ${what}` : what));
  all.sort((a, b) => Number(a.period - b.period));
  for (const [i, window] of all.entries()) {
    if (i > 0 && window.algorithm === "paced") {
      throw new TypeError(`drossel: only the shortest window of ${what} can be paced`);
    }
    if (all.slice(0, i).some((other) => other.period === window.period || classOf(other) === classOf(window))) {
      throw new TypeError(`drossel: two windows of ${what} would share their counts: ` +
        "remove one, or make one period at least twice the other");
    }
  }
  return all as [Window, ...Window[]];
}

/** Returns the windows of a rate, and then that of a quota. Either may be empty, but not both. */
export function parseRateAndQuota({ rate, quota }: { rate?: unknown; quota?: unknown }): [Window, ...Window[]] {
  if ((quota ?? "") === "") {
    return parseWindows(rate);
  }
  return (rate ?? "") === "" ? [parseQuota(quota)] : [...parseWindows(rate), parseQuota(quota)];
}

export function classOf({ algorithm, count, period }: Window): number {
  if (algorithm === "quota") {
    return LAST_RATE_CLASS + 1 + QUOTA_PERIODS.indexOf(period);
  }
  const bits = period < PERIOD_UNIT ? 0 : (period / PERIOD_UNIT).toString(2).length;
  return count === 0n ? LAST_RATE_CLASS : Math.min(bits, LAST_RATE_CLASS);
}

/** Returns the shortest period of the next class. */
export function classEnd(window: Window): bigint {
  return PERIOD_UNIT << BigInt(classOf(window));
}

/** Returns the name of a window in decisions and headers. */
export function windowName({ algorithm, period }: Window, isAlone: boolean): string {
  if (algorithm === "quota") {
    return `inline-${CALENDARS.get(period)}`;
  }
  if (isAlone) {
    return "inline";
  }
  const [unit, ns] = UNITS.find(([, each]) => period % BigInt(each) === 0n) ?? ["ns", 1];
  return `inline-${period / BigInt(ns)}${unit}`;
}
