// The limit in code of one middleware.

import type { Drossel } from "./client.js";
import { checkRate, type LimitOptions } from "./limit-options.js";
import { programTag } from "./program.js";
import { parseQuota } from "./rate.js";
import { nextScope, rateName } from "./rate-names.js";
import type { CheckOptions } from "./request.js";
import { classOf, parseRateAndQuota } from "./windows.js";

export class RouteRate<R> {
  /** Tells the middleware from others with the same rate and no name. */
  readonly scope: string;
  /** The limit, unless a function chooses its rate or quota. It may be invalid, so that its requests fail. */
  readonly fixed: CheckOptions["limit"];
  readonly #drossel: Drossel;
  readonly #options: LimitOptions<R>;
  readonly #label: string;
  readonly #line: string;
  readonly #name: string;
  readonly #program: string;

  /** `line` is where the application has created the middleware. */
  constructor(drossel: Drossel, options: LimitOptions<R>, line: string) {
    const { rate, burst, quota, policy } = options;
    this.#drossel = drossel;
    this.#options = options;
    this.#line = line;
    this.#label = typeof rate === "string" ? rate : "dynamic";
    this.scope = policy ? "" : nextScope(drossel, this.#label);
    // Programs share counts only in daemons.
    this.#program = policy || drossel.isLocal || drossel.isFake ? "" : programTag(line);
    this.#name = rateName(this.#label, this.scope) + this.#program;
    this.fixed = typeof rate === "function" || typeof quota === "function" ? undefined : { rate, burst, quota };
    if (typeof rate === "string") {
      this.#isValid("rate", rate, "the rate");
    }
    if (typeof quota === "string") {
      this.#isValid("quota", quota, "the quota");
    }
  }

  /** A quota has no default name, because a change of the code could lose its counts. */
  defaultName(scope = this.scope): string | undefined {
    if (this.#options.quota) {
      return undefined;
    }
    return scope === this.scope ? this.#name : rateName(this.#label, scope) + this.#program;
  }

  /** Returns the limit for a request. It reports an invalid result of a function, and returns undefined. */
  async of(request: R): Promise<CheckOptions["limit"]> {
    const { rate, burst, quota } = this.#options;
    const limit = {
      rate: typeof rate === "function" ? await rate(request) : rate,
      burst,
      quota: typeof quota === "function" ? await quota(request) : quota,
    };
    const isValid = (typeof rate !== "function" || this.#isValid("rate", limit.rate, "the result of the rate function")) &&
      (typeof quota !== "function" || this.#isValid("quota", limit.quota, "the result of the quota function"));
    return isValid ? limit : undefined;
  }

  /** Passes the error of an invalid text to `onError`. */
  #isValid(option: "rate" | "quota", text: unknown, what: string): boolean {
    try {
      if (option === "rate") {
        checkRate(text, this.#options.burst, `${what} at ${this.#line}`);
      } else {
        parseQuota(text, `${what} at ${this.#line}`);
      }
      return true;
    } catch (error) {
      this.#drossel.report(error);
      return false;
    }
  }
}

/** Reports whether two calls under one name consume from one bucket under different limits. */
export function ratesCollide(a: CheckOptions, b: CheckOptions): boolean {
  if (!a.limit || !b.limit || a.checkOnly || b.checkOnly || (a.limit.rate === b.limit.rate && a.limit.quota === b.limit.quota)) {
    return false;
  }
  if (String(a.key ?? a.http?.ip) !== String(b.key ?? b.http?.ip)) {
    return false;
  }
  try {
    const classes = parseRateAndQuota(a.limit).map(classOf);
    return parseRateAndQuota(b.limit).some((window) => classes.includes(classOf(window)));
  } catch {
    return false; // an invalid limit has been reported already
  }
}

/** Returns the file and line of a call: 0 is the call of this function, 1 that of its caller, and so on. */
export function callerLine(depth: number): string {
  const frame = new Error().stack?.split("\n")[depth + 2];
  return frame?.replace(/^\s*at (?:[^(]* \()?|\)$/g, "") ?? "an unknown line";
}
