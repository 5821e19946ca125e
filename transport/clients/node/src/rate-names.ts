import type { Drossel } from "./client.js";

/** For each client and rate, the call stacks that have created a middleware. */
const creators = new WeakMap<Drossel, Map<string, string[]>>();

/** The clients whose middlewares have seen a request. */
const serving = new WeakSet<Drossel>();

export function noteRequest(drossel: Drossel): void {
  serving.add(drossel);
}

/** Returns the default name of a rate in code. `scope` tells it from other limits with that rate. */
export function rateName(rate: string, scope: string): string {
  return rate.replace(/\s+/g, "").replace("sliding", ",sliding") + (scope && `:${scope}`);
}

/**
 * Returns the scope of a new middleware: "" for the first with its rate, then "2" and so on. All
 * instances of an application thus agree on the names. Once requests arrive, a middleware that the same
 * code creates again keeps its number, or one that is created for each request would never deny.
 */
export function nextScope(drossel: Drossel, rate: string): string {
  const byRate = creators.get(drossel) ?? new Map<string, string[]>();
  const name = rateName(rate, ""); // "5/min" and "5 / min" have one name, so they need different numbers
  const stacks = byRate.get(name) ?? [];
  creators.set(drossel, byRate.set(name, stacks));
  const { stack = "" } = new Error();
  const known = serving.has(drossel) ? stacks.indexOf(stack) : -1;
  const number = known >= 0 ? known + 1 : stacks.push(stack);
  return number === 1 ? "" : String(number);
}
