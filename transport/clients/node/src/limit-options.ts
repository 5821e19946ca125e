// The options of a middleware, and their validation.

import type { Drossel } from "./client.js";
import { checkNames, checkTypes, wrong } from "./options.js";
import type { ProxyOptions } from "./proxies.js";
import { parseQuota } from "./rate.js";
import type { Amounts, Attributes, HeaderStyle, Key } from "./request.js";
import { parseWindows } from "./windows.js";

export type Derive<R, T> = (request: R) => T | PromiseLike<T>;

/** The options of a middleware. `R` is the framework's request. Functions may be async. */
export interface LimitOptions<R> extends ProxyOptions {
  /** Default: all policies that match `attributes` and the request's `method`, `host`, `route` and `ip`. */
  policy?: string | Derive<R, string | undefined>;
  /**
   * A limit such as "5/min" or "17/3s sliding", which needs no policy file. `policy` then names it: equal
   * names share their counts, and a policy of that name replaces it. A function gives each request its own:
   * a key keeps its usage when the count changes, and an invalid result is reported, with status 500.
   */
  rate?: string | Derive<R, string>;
  /** How many requests `rate` admits at once. Default: its count. */
  burst?: number;
  /**
   * A limit for each calendar period in UTC, such as "1000/month", with or without `rate`. It needs a name in
   * `policy`. A function works as for `rate`.
   */
  quota?: string | Derive<R, string>;
  /** Whether a request that no node decides gets 503. Default: only if it needs an API key. */
  authenticate?: boolean;
  /**
   * The key for `policy`. If it is empty, a policy that needs one responds with 400. Default: the
   * key in `attributes`, or else the client's address. Take it only from what you have authenticated.
   */
  key?: Derive<R, Key | null | undefined>;
  /**
   * In place of `key`, for a `rate` or `quota`: counts the user, or the client's address if the result is empty.
   * The key of the user ann is "user:ann", so no name has the key of an address.
   */
  user?: Derive<R, string | number | bigint | null | undefined>;
  /** They are added to `method`, `host`, `route` and `ip`. */
  attributes?: Derive<R, Attributes>;
  /**
   * The client's address. Default: what Express or Fastify found, according to the proxies that it trusts.
   * With `trustedNetworks` or `trustedProxies`, it is the peer of the connection.
   */
  ip?: Derive<R, string | null | undefined>;
  /** The cost in requests. 0 means 1, the default. */
  cost?: number | Derive<R, number>;
  /** The costs in other units. */
  costs?: Amounts | Derive<R, Amounts>;
  /** Check without consuming anything. */
  checkOnly?: boolean | Derive<R, boolean>;
  /** Selects the requests that bypass the limiter. */
  skip?: Derive<R, boolean>;
  /**
   * Hold a reservation until the response ends. By default that happens if the policies use `in_flight`
   * or `protect`. `true` saves the call that finds this out.
   */
  inFlight?: boolean;
  /**
   * Selects the responses that count, such as failed logins. A request holds its cost until its
   * status is known, so parallel attempts cannot get past the limit. One without a response counts.
   */
  countIf?: (status: number, request: R) => boolean | PromiseLike<boolean>;
  /** Selects the statuses that are failures for `protect`. Default: 429, and 5xx except 501 and 505. */
  failed?: (status: number) => boolean | PromiseLike<boolean>;
  /** How long a request may wait in a queue. Default: as long as its policy allows. */
  maxWaitMs?: number;
  /** Default: `draft-11` and `x-ratelimit`. */
  styles?: readonly HeaderStyle[];
}

const FUNCTIONS = ["key", "user", "attributes", "ip", "skip", "countIf", "failed", "onDeny"];
const OPTIONS = [
  ...FUNCTIONS, "policy", "rate", "burst", "quota", "authenticate", "cost", "costs", "checkOnly", "inFlight", "maxWaitMs",
  "styles", "trustedNetworks", "trustedProxies", "clientIpHeader",
];

export const UNNAMED_QUOTA = 'a quota needs a name, under which its counts survive changes of the code: set the option ' +
  'policy to one, such as "exports"';

export function validate<R>(drossel: Drossel, options: LimitOptions<R>): void {
  // Not instanceof, because a bundler may load the class twice.
  if (typeof drossel?.check !== "function") {
    throw wrong("the first argument of limit", drossel, "a Drossel");
  }
  checkNames(options, OPTIONS);
  checkTypes(options, "function", FUNCTIONS);
  checkTypes(options, "boolean", ["inFlight", "authenticate"]);
  const inCode = (["rate", "quota"] as const).filter((name) => name in options);
  const empty = (inCode.length > 0 ? inCode : ["policy"] as const).find((name) => name in options && !options[name]);
  if (empty) {
    throw new TypeError(`drossel: the option ${empty} is empty, as from a variable that is not set, so requests would ` +
      "pass without this limit: set the option, or omit it");
  }
  validateLimitInCode(options);
  if (options.styles !== undefined && !Array.isArray(options.styles)) {
    throw wrong("the option styles", options.styles, "an array");
  }
  if (options.key && !options.policy && !options.rate) {
    throw new TypeError("drossel: the option key needs a policy or a rate; without one, give attributes instead");
  }
  if (options.user && (options.key || inCode.length === 0)) {
    throw new TypeError('drossel: the option user needs a rate or quota, and replaces key; for a policy, give attributes and key it by "user|ip"');
  }
}

/** Throws if a node would reject the rate. */
export function checkRate(rate: unknown, burst: number | undefined, what: string): void {
  const [{ count, algorithm }] = parseWindows(rate, what);
  if (algorithm === "sliding" && burst !== undefined && burst !== Number(count)) {
    throw new TypeError(`drossel: ${what} is a sliding window, which has no burst: remove that option`);
  }
}

/**
 * Reports whether a value is malformed. A lesser mistake, such as an unknown unit, fails only its route, and
 * must not keep the application from starting.
 */
function isMalformed(value: unknown): boolean {
  const resemblesLimit = typeof value === "string" && /^ *\d[^/]*(\/| per ) *\w[^/]*$/.test(value);
  return value !== undefined && typeof value !== "function" && !resemblesLimit;
}

function validateLimitInCode<R>(options: LimitOptions<R>): void {
  const { rate, burst, quota } = options;
  if (burst !== undefined && !(rate && Number.isSafeInteger(burst) && burst >= 0)) {
    throw wrong("the option burst", burst, "a whole number, together with rate");
  }
  if (rate === undefined && quota === undefined) {
    return;
  }
  if (isMalformed(rate)) {
    checkRate(rate, burst, "the option rate");
  }
  if (isMalformed(quota)) {
    parseQuota(quota, "the option quota");
  }
  if (quota && !options.policy) {
    throw new TypeError(`drossel: ${UNNAMED_QUOTA}`);
  }
  for (const name of ["attributes", "costs", "inFlight", "authenticate"] as const) {
    if (options[name]) {
      throw new TypeError(`drossel: the option ${name} does not work with rate or quota; write a policy instead`);
    }
  }
}
