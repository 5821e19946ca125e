// The part of the middleware that all frameworks share.

import type { Drossel } from "./client.js";
import type { Decision, HttpResponse } from "./decision.js";
import { DrosselError } from "./errors.js";
import { checkNames, checkTypes, wrong } from "./options.js";
import { attemptEnder, type Ender, reservationEnder } from "./outcome.js";
import {
  type Amounts, amounts, ANY_WAIT_MS, type Attributes, type CheckOptions, encode, type HeaderStyle, type HttpRequest,
  type Key,
} from "./request.js";
import type { Held, Reservation } from "./reservation.js";
import { sleep } from "./sleep.js";

type Derive<R, T> = (request: R) => T | PromiseLike<T>;

/** The options of a middleware. `R` is the framework's request. Functions may be async. */
export interface LimitOptions<R> {
  /** Default: all policies that match `attributes` and the request's `method`, `host`, `route` and `ip`. */
  policy?: string | Derive<R, string | undefined>;
  /**
   * The key for `policy`. If it is empty, a policy that needs one responds with 400. Default: the
   * key in `attributes`, or else the client's address. Take it only from what you have authenticated.
   */
  key?: Derive<R, Key | null | undefined>;
  /** They are added to `method`, `host`, `route` and `ip`. */
  attributes?: Derive<R, Attributes>;
  /** The client's address. Default: what Express or Fastify found, according to the proxies that it trusts. */
  ip?: Derive<R, string | null | undefined>;
  /** The cost in requests. 0 means 1, the default. */
  cost?: number | Derive<R, number>;
  /** The costs in other units. */
  costs?: Amounts | Derive<R, Amounts>;
  /** Check without consuming anything. */
  checkOnly?: boolean | Derive<R, boolean>;
  /** Selects the requests that bypass the limiter. */
  skip?: Derive<R, boolean>;
  /** Hold a reservation until the response ends. Set it if the policies use `in_flight` or `protect`. */
  inFlight?: boolean;
  /**
   * Selects the responses that count, such as failed logins. A request holds its cost until its
   * status is known, so parallel attempts cannot get past the limit. One without a response counts.
   */
  countIf?: (status: number, request: R) => boolean;
  /** Selects the statuses that are failures for `protect`. Default: 429, and 5xx except 501 and 505. */
  failed?: (status: number) => boolean;
  /** How long a request may wait in a queue. Default: as long as its policy allows. */
  maxWaitMs?: number;
  /** Default: `draft-11` and `x-ratelimit`. */
  styles?: readonly HeaderStyle[];
}

/** What a framework knows about a request. */
export interface Incoming extends Omit<HttpRequest, "styles" | "outer"> {
  /** Reports whether the client has disconnected. */
  isAbandoned: () => boolean;
}

/** With a status, send the verdict as the response. Otherwise set its headers and serve the request. */
export interface Verdict extends HttpResponse {
  /** Set if a node has denied the request. */
  denial?: Decision;
  /** Headers of an outer middleware that no longer apply. */
  stale?: string[];
  /** If set, it must be told how the request goes. */
  ender?: Ender;
}

/** What the middlewares that a request has passed have done. */
interface Passage {
  decision?: Decision;
  /** The latest response of a node. It covers the outer middlewares too. */
  http?: HttpResponse;
  charges: Charge[];
  /** A middleware has ended the request, which is not a failure of the backend. */
  excused?: boolean;
}

/** A call that has admitted the request. */
interface Charge {
  drossel: Drossel;
  subject: string;
  call: CheckOptions;
  options: Pick<LimitOptions<never>, "inFlight" | "countIf">;
}

const passages = new WeakMap<object, Passage>();

/** Returns the decision of the last middleware that checked `request`. With `inFlight` or `countIf` it is a Reservation. */
export function decisionOf(request: object): Decision | Reservation | undefined {
  return passages.get(request)?.decision;
}

/** Returns the rate limit headers of all middlewares that `request` has passed so far. */
export function headersOf(request: object): HttpResponse["headers"] {
  return passages.get(request)?.http?.headers ?? {};
}

const PASS: Verdict = { headers: {} };
const GONE: Verdict = { status: 503, headers: {}, body: "" };
const PLAIN = { "Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff" };
const BAD_REQUEST: Verdict = { status: 400, headers: PLAIN, body: "Bad Request\n" };
const MISCONFIGURED: Verdict = { status: 500, headers: PLAIN, body: "Internal Server Error\n" };

const FUNCTIONS = ["key", "attributes", "ip", "skip", "countIf", "failed", "onDeny"];
const OPTIONS = [...FUNCTIONS, "policy", "cost", "costs", "checkOnly", "inFlight", "maxWaitMs", "styles"];

function validate<R>(drossel: Drossel, options: LimitOptions<R>): void {
  // Not instanceof, because a bundler may load the class twice.
  if (typeof drossel?.check !== "function") {
    throw wrong("the first argument of limit", drossel, "a Drossel");
  }
  checkNames(options, OPTIONS);
  checkTypes(options, "function", FUNCTIONS);
  checkTypes(options, "boolean", ["inFlight"]);
  if (options.styles !== undefined && !Array.isArray(options.styles)) {
    throw wrong("the option styles", options.styles, "an array");
  }
  if (options.key && !options.policy) {
    throw new TypeError("drossel: the option key needs a policy; without one, give attributes instead");
  }
}

/** Returns the function that decides each request. It rejects if a function among the options does. */
export function guard<R extends object>(drossel: Drossel, options: LimitOptions<R> = {}) {
  validate(drossel, options);
  return async (request: R, incoming: Incoming): Promise<Verdict> => {
    if (options.skip && (await options.skip(request))) {
      return PASS;
    }
    const passage = passages.get(request) ?? { charges: [] };
    passages.set(request, passage);
    const { policy, call } = await describe(options, request, incoming, passage.http?.admission);
    const encoded = encode(policy, call);
    const charge = { drossel, subject: encoded.subject, call, options };
    const outer = passage.charges.filter((other) => other.drossel === drossel && other.subject === charge.subject);
    if (outer.some((other) => covers(other, charge))) {
      return PASS;
    }
    const hasSlot = outer.some((other) => other.options.inFlight && !other.call.checkOnly);
    const reserves = (options.inFlight || options.countIf) && !call.checkOnly && !hasSlot;

    const sentAt = performance.now();
    let held: Held | undefined;
    let decision: Decision;
    try {
      held = reserves ? await drossel.hold(policy, call, Boolean(options.countIf)) : undefined;
      decision = held?.reservation ?? (await drossel.checkEncoded(encoded, call));
    } catch (error) {
      passage.excused = true;
      return rejection(drossel, error);
    }
    passage.decision = decision;
    passage.excused ||= !decision.allowed;
    if (decision.waitMs > 0) {
      await sleep(decision.waitMs);
    }
    if (incoming.isAbandoned()) {
      await held?.release(() => held.reservation.cancel({ abandoned: true }));
      return GONE;
    }
    const { http = PASS } = decision;
    if (decision.degraded && !decision.node) {
      return http; // no node has decided, so the headers of outer middlewares stay
    }
    const stale = passage.http && Object.keys(passage.http.headers);
    passage.http = http;
    if (!decision.allowed) {
      return { ...http, stale, denial: decision };
    }
    passage.charges.push(charge);
    const counts = (status: number) => options.countIf?.(status, request) ?? true;
    let ender: Ender | undefined;
    if (held) {
      ender = reservationEnder(held, { ...options, costs: call.costs, counts, isExcused: () => !!passage.excused });
    } else if (options.countIf && !call.checkOnly && !decision.degraded) {
      const refund = () => drossel.giveBack(policy, { ...call, agoMs: performance.now() - sentAt });
      ender = attemptEnder(counts, refund, (error) => drossel.report(error));
    }
    return { headers: http.headers, stale, ender };
  };
}

/** Reports whether `outer` has charged all that `inner` would, for a bucket that both use. */
function covers(outer: Charge, inner: Charge): boolean {
  const costs = ({ call }: Charge) => JSON.stringify([call.cost ?? 1, amounts("costs", call.costs ?? {})]);
  return costs(outer) === costs(inner) &&
    (!outer.call.checkOnly || !!inner.call.checkOnly) &&
    (!outer.options.countIf || outer.options === inner.options) &&
    !outer.options.inFlight === !inner.options.inFlight;
}

/** Returns the call for a request. */
async function describe<R>(options: LimitOptions<R>, request: R, incoming: Incoming, outer?: string) {
  const { method, host, path, ip, isAbandoned } = incoming;
  const derive = <T>(option: T | Derive<R, T>) =>
    typeof option === "function" ? (option as Derive<R, T>)(request) : option;
  const policy = (await derive(options.policy)) || undefined;
  // The node would reject it, and the client would be blamed with status 400.
  checkTypes({ policy }, "string", ["policy"]);
  const hasAttributes = !policy || options.attributes;
  const http: HttpRequest = { styles: options.styles, outer, ...(hasAttributes && { method, host, path }) };
  const given = policy && options.key ? ((await options.key(request)) ?? "") : undefined;
  const key = given === "" ? undefined : given;
  // The address must not stand in for a key that is missing.
  if (given === undefined || (hasAttributes && key !== undefined)) {
    http.ip = (options.ip ? await options.ip(request) : ip) ?? "";
  }
  const cost = await derive(options.cost);
  const call: CheckOptions = {
    key,
    attributes: options.attributes && ((await options.attributes(request)) ?? {}),
    cost: cost === 0 ? undefined : cost,
    costs: await derive(options.costs),
    checkOnly: Boolean(await derive(options.checkOnly)),
    maxWaitMs: options.maxWaitMs ?? ANY_WAIT_MS,
    http,
    isAbandoned,
  };
  return { policy, call };
}

/** Returns the response to a call that a node has rejected. It must not fail open, or a typo would disable the limit. */
function rejection(drossel: Drossel, error: unknown): Verdict {
  if (!(error instanceof DrosselError)) {
    throw error;
  }
  if (error.code === "cancelled") {
    return GONE;
  }
  if (error.code === "too_large" || (error.code === "invalid_argument" && error.reason !== "mismatch")) {
    return BAD_REQUEST;
  }
  drossel.report(error);
  return MISCONFIGURED;
}
