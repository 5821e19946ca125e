// The rate in code of one middleware.

import type { Drossel } from "./client.js";
import { checkRate, type LimitOptions } from "./limit-options.js";
import { programTag } from "./program.js";
import { nextScope, rateName } from "./rate-names.js";
import type { CheckOptions } from "./request.js";
import { classOf, parseWindows } from "./windows.js";

export class RouteRate<R> {
  /** Tells the middleware from others with the same rate and no name. */
  readonly scope: string;
  readonly #drossel: Drossel;
  readonly #options: LimitOptions<R>;
  readonly #label: string;
  readonly #line: string;
  readonly #name: string;
  readonly #program: string;

  /** `line` is where the application has created the middleware. */
  constructor(drossel: Drossel, options: LimitOptions<R>, line: string) {
    const { rate, policy } = options;
    this.#drossel = drossel;
    this.#options = options;
    this.#line = line;
    this.#label = typeof rate === "string" ? rate : "dynamic";
    this.scope = policy ? "" : nextScope(drossel, this.#label);
    // Programs share counts only in daemons.
    this.#program = policy || drossel.isLocal || drossel.isFake ? "" : programTag(line);
    this.#name = rateName(this.#label, this.scope) + this.#program;
    if (typeof rate === "string") {
      this.#validate(rate, "the rate");
    }
  }

  defaultName(scope = this.scope): string {
    return scope === this.scope ? this.#name : rateName(this.#label, scope) + this.#program;
  }

  /** Returns the rate for a request. It reports an invalid one, and returns undefined. */
  async of(request: R): Promise<string | undefined> {
    const { rate } = this.#options;
    if (typeof rate !== "function") {
      return rate;
    }
    return this.#validate(await rate(request), "the result of the rate function");
  }

  #validate(text: string, what: string): string | undefined {
    try {
      checkRate(text, this.#options.burst, `${what} at ${this.#line}`);
    } catch (error) {
      this.#drossel.report(error);
      return undefined;
    }
    return text;
  }
}

/** Reports whether two calls under one name consume from one bucket at different rates. */
export function ratesCollide(a: CheckOptions, b: CheckOptions): boolean {
  if (!a.limit || !b.limit || a.checkOnly || b.checkOnly || a.limit.rate === b.limit.rate) {
    return false;
  }
  if (String(a.key ?? a.http?.ip) !== String(b.key ?? b.http?.ip)) {
    return false;
  }
  try {
    const classes = parseWindows(a.limit.rate).map(classOf);
    return parseWindows(b.limit.rate).some((window) => classes.includes(classOf(window)));
  } catch {
    return false; // an invalid rate has been reported already
  }
}

/** Returns the file and line of a call: 0 is the call of this function, 1 that of its caller, and so on. */
export function callerLine(depth: number): string {
  const frame = new Error().stack?.split("\n")[depth + 2];
  return frame?.replace(/^\s*at (?:[^(]* \()?|\)$/g, "") ?? "an unknown line";
}
