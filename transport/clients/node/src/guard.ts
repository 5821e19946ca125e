// The part of the middleware that all frameworks share.

import type { Drossel } from "./client.js";
import type { Decision, HttpResponse } from "./decision.js";
import { DrosselError } from "./errors.js";
import { checkNames } from "./options.js";
import {
  type Amounts, ANY_WAIT_MS, type Attributes, type CheckOptions, encode, type HeaderStyle, type HttpRequest, type Key,
} from "./request.js";
import type { Held } from "./reservation.js";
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
export interface Incoming extends Omit<HttpRequest, "styles"> {
  /** Reports whether the client has disconnected. */
  isAbandoned: () => boolean;
}

/** How an admitted request has ended. */
export interface Ending {
  /** Undefined if the handler has thrown or never responded. */
  status?: number;
  /** The client disconnected before the response started. */
  abandoned?: boolean;
}

/** With a status, send the verdict as the response. Otherwise set its headers and serve the request. */
export interface Verdict extends HttpResponse {
  decision?: Decision;
  /** Headers of an outer middleware that no longer apply. */
  stale?: string[];
  /** If set, it must be called when the request ends. It never rejects, and only the first call counts. */
  end?: (ending: Ending) => Promise<void>;
  /** The request holds no slot, so it ends as soon as its status is known. */
  endsAtStart?: boolean;
}

/** What the middlewares that a request has passed have done. */
interface Passage {
  decision?: Decision;
  /** The decision whose headers are set. */
  reported?: Decision;
  calls: { drossel: Drossel; body: string; mode: unknown }[];
  /** A middleware has ended the request, which is not a failure of the backend. */
  excused?: boolean;
}

const passages = new WeakMap<object, Passage>();

/** Returns the decision of the last middleware that checked `request`. With `inFlight` or `countIf` it is a Reservation. */
export function decisionOf(request: object): Decision | undefined {
  return passages.get(request)?.decision;
}

/** How long a slot stays taken for a response that may never end. */
export const ORPHAN_MS = 30_000;

const PASS: Verdict = { headers: {} };
const GONE: Verdict = { status: 503, headers: {}, body: "" };
const BAD_REQUEST: Verdict = {
  status: 400,
  headers: { "Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff" },
  body: "Bad Request\n",
};

const OPTIONS = [
  "policy", "key", "attributes", "ip", "cost", "costs", "checkOnly", "skip", "inFlight", "countIf", "failed",
  "maxWaitMs", "styles", "onDeny",
];

function validate<R>(options: LimitOptions<R>): void {
  checkNames(options, OPTIONS);
  if (options.key && !options.policy) {
    throw new TypeError("drossel: the option key needs a policy; without one, give attributes instead");
  }
}

/** Returns the function that decides each request. It rejects for mistakes in the configuration. */
export function guard<R extends object>(drossel: Drossel, options: LimitOptions<R> = {}) {
  validate(options);
  return async (request: R, incoming: Incoming): Promise<Verdict> => {
    if (options.skip && (await options.skip(request))) {
      return PASS;
    }
    const { policy, call } = await describe(options, request, incoming);
    const reserves = (options.inFlight || options.countIf) && !call.checkOnly;
    const passage = passages.get(request) ?? { calls: [] };
    passages.set(request, passage);
    const encoded = encode(policy, call);
    const { body } = encoded;
    const mode = reserves && (options.countIf ?? true);
    if (passage.calls.some((outer) => outer.drossel === drossel && outer.body === body && outer.mode === mode)) {
      return PASS; // an outer middleware has charged the same
    }
    passage.calls.push({ drossel, body, mode });

    let held: Held | undefined;
    let decision: Decision;
    try {
      held = reserves ? await drossel.hold(policy, call, Boolean(options.countIf)) : undefined;
      decision = held?.reservation ?? (await drossel.checkEncoded(encoded, call));
    } catch (error) {
      return rejection(error);
    }
    passage.decision = decision;
    if (decision.waitMs > 0) {
      await sleep(decision.waitMs);
    }
    if (incoming.isAbandoned()) {
      await held?.release(() => held.reservation.cancel({ abandoned: true }));
      return GONE;
    }
    passage.excused ||= !decision.allowed;
    const end = held && decision.allowed ? ender(held, options, request, call, passage) : undefined;
    return { ...responseOf(passage, decision), decision, end, endsAtStart: !options.inFlight };
  };
}

/** Returns the call for a request. */
async function describe<R>(options: LimitOptions<R>, request: R, { method, host, path, ip, isAbandoned }: Incoming) {
  const derive = <T>(option: T | Derive<R, T>) =>
    typeof option === "function" ? (option as Derive<R, T>)(request) : option;
  const policy = (await derive(options.policy)) || undefined;
  const http: HttpRequest = { styles: options.styles, ...(policy ? {} : { method, host, path }) };
  let key: Key | null | undefined;
  if (policy && options.key) {
    key = await options.key(request);
  } else {
    http.ip = (options.ip ? await options.ip(request) : ip) ?? "";
  }
  const cost = await derive(options.cost);
  const call: CheckOptions = {
    key: key === "" || key === null ? undefined : key,
    attributes: options.attributes && (await options.attributes(request)),
    cost: cost === 0 ? undefined : cost,
    costs: await derive(options.costs),
    checkOnly: await derive(options.checkOnly),
    maxWaitMs: options.maxWaitMs ?? ANY_WAIT_MS,
    http,
    isAbandoned,
  };
  return { policy, call };
}

/** Responds to errors that the client has caused, and rethrows the others. Neither may fail open. */
function rejection(error: unknown): Verdict {
  if (error instanceof DrosselError) {
    if (error.code === "cancelled") {
      return GONE;
    }
    if (error.code === "too_large" || (error.code === "invalid_argument" && error.reason !== "mismatch")) {
      return BAD_REQUEST;
    }
  }
  throw error;
}

/** Returns the response for a decision. If middlewares are nested, the headers are those of the tightest limit. */
function responseOf(passage: Passage, decision: Decision): Verdict {
  const { http = PASS } = decision;
  const outer = passage.reported;
  const share = (d: Decision) => d.remaining / Math.max(d.limit, 1);
  if (decision.allowed && (Object.keys(http.headers).length === 0 || (outer && share(outer) <= share(decision)))) {
    return PASS;
  }
  passage.reported = decision;
  return { ...http, stale: outer && Object.keys(outer.http?.headers ?? {}) };
}

function isFailure(status: number): boolean {
  return status === 429 || (status >= 500 && status !== 501 && status !== 505);
}

/** Returns the function that settles or cancels the reservation of an admitted request. */
function ender<R>(held: Held, options: LimitOptions<R>, request: R, call: CheckOptions, passage: Passage) {
  const { reservation } = held;
  async function end({ status, abandoned }: Ending) {
    let counts = true;
    let failed = true;
    try {
      if (status !== undefined) {
        counts = options.countIf?.(status, request) ?? true;
        failed = (options.failed ?? isFailure)(status);
      }
    } finally {
      // The reservation also ends if those functions throw.
      const outcome = passage.excused || reservation.signal.aborted ? {} : { failed, abandoned };
      // As in a check, the declared costs are charged, and not their estimate.
      const units = Object.keys(reservation.costs).filter((unit) => unit !== "requests");
      const used = Object.fromEntries(units.map((unit) => [unit, (counts && call.costs?.[unit]) || 0]));
      if (counts) {
        await reservation.settle(used, outcome);
      } else if (options.inFlight) {
        await reservation.settle({ ...used, requests: 0 }, outcome); // protect learns nothing from a cancellation
      } else {
        await reservation.cancel(outcome);
      }
    }
  }
  let ended: Promise<void> | undefined;
  return (ending: Ending) => (ended ??= held.release(() => end(ending)));
}
