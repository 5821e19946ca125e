import type { Drossel } from "./client.js";

/** For each client and rate, the call stacks that have created a middleware. */
const creators = new WeakMap<Drossel, Map<string, string[]>>();

/** Returns the default name of a rate in code. `scope` tells it from other limits with that rate. */
export function rateName(rate: string, scope: string): string {
  return rate.replace(/\s+/g, "") + (scope && `:${scope}`);
}

/**
 * Returns the scope of a new middleware: "" for the first with its rate, then "2" and so on. All
 * instances of an application thus agree on the names. A middleware that the same code creates again
 * keeps its number, or one that is created for each request would never deny.
 */
export function nextScope(drossel: Drossel, rate: string): string {
  const byRate = creators.get(drossel) ?? new Map<string, string[]>();
  const stacks = byRate.get(rate) ?? [];
  creators.set(drossel, byRate.set(rate, stacks));
  const { stack = "" } = new Error();
  if (!stacks.includes(stack)) {
    stacks.push(stack);
  }
  const number = stacks.indexOf(stack) + 1;
  return number === 1 ? "" : String(number);
}
