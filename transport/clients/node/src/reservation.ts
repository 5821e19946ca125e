import { type Answer, type Decision, milliseconds, toDecision } from "./decision.js";
import { DrosselError, isOutage, isOverload } from "./errors.js";
import { checkNames } from "./options.js";
import { type Amounts, amounts } from "./request.js";

/** What a policy with `protect` learns about its backend. */
export interface Outcome {
  failed?: boolean;
  /** The caller gave up before the backend responded. */
  abandoned?: boolean;
}

export interface SettleOptions extends Outcome {
  /** Marks the usage as an estimate. */
  estimated?: boolean;
  /** How a model provider served the call, with the API's field names. It selects the price. */
  served?: Readonly<Record<string, string | number>>;
}

/** A decision that holds tokens or a concurrency slot. If it is denied or has ended, its methods send nothing. */
export interface Reservation extends Decision {
  /** The reserved amounts. */
  readonly costs: Amounts;
  /** Aborted if the reservation is lost. The work should then end. */
  readonly signal: AbortSignal;
  /** Raises the reserved amounts to these totals. After a denial, end the work with what it has. */
  extend(costs: Amounts): Promise<Decision>;
  /** Charges the actual usage, and returns the rest. A missing unit is charged as reserved. */
  settle(used?: Amounts, options?: SettleOptions): Promise<void>;
  /** Returns everything, because the work was never done. */
  cancel(outcome?: Outcome): Promise<void>;
}

/** A reservation, and the means for its owner to end it. */
export interface Held {
  reservation: Reservation;
  /** Calls `end`, which settles or cancels. Errors are reported instead of thrown, and renewals stop in any case. */
  release(end: () => Promise<void>): Promise<void>;
  /** Reports in the background that a stream is established, which ends it for policies with `protect`. */
  establish(): void;
}

/** What a reservation needs from its client. */
export interface Environment {
  post(path: string, body: object): Promise<unknown>;
  /** Returns the client's fallback for an outage, and rethrows other errors. */
  fallback(error: unknown): Answer;
  report(error: unknown): void;
  /** Called when the reservation is being settled or cancelled. */
  onEnd(ended: Promise<unknown>): void;
}

/** Renewals per life, so that one may fail. */
const RENEWALS = 3;

/** Returns the reservation for an answer of /v1/reserve, and renews it until it ends. */
export function hold(decision: Decision, answer: Answer | undefined, env: Environment): Held {
  let id = decision.allowed ? answer?.id : undefined; // undefined if nothing is held
  let costs = answer?.costs ?? {};
  let ended = false;
  let established: true | undefined; // each renewal repeats it, in case one fails
  let timer: ReturnType<typeof setTimeout> | undefined;
  const lost = new AbortController();

  // Calls run one at a time, because each may return a new ID.
  let last: Promise<unknown> = Promise.resolve();
  function enqueue<T>(call: () => Promise<T>): Promise<T> {
    const result = last.then(call);
    last = result.catch(() => {});
    return result;
  }

  async function update(path: string, fields?: object): Promise<Answer> {
    const next = (await env.post(path, { id, ...fields })) as Answer;
    if (next.allowed) {
      id = next.id ?? id;
    }
    return next;
  }

  function scheduleRenewal() {
    timer = setTimeout(() => enqueue(renew), (milliseconds(answer?.life) || 30_000) / RENEWALS);
    timer.unref?.(); // not every runtime has it
  }

  async function renew() {
    if (ended) {
      return;
    }
    clearTimeout(timer);
    scheduleRenewal();
    try {
      const { allowed, degraded } = await update("/v1/begin", { established });
      if (!allowed && !degraded) {
        clearTimeout(timer);
        lost.abort(new DrosselError("lost", "the reservation has expired or lost its concurrency slot"));
      }
    } catch (error) {
      env.report(error); // the reservation may still be held
    }
  }

  function stop() {
    ended = true;
    clearTimeout(timer);
  }

  function end(path: string, fields: object): Promise<void> {
    const result = enqueue(async () => {
      if (id && !ended) {
        try {
          await env.post(path, { id, ...fields });
        } catch (error) {
          if (!isOutage(error) && !isOverload(error)) {
            throw error; // the reservation stays open for the end of its block
          }
          env.report(error);
        }
      }
      stop();
    });
    if (id && !ended) {
      env.onEnd(last);
    }
    return result;
  }

  if (id) {
    scheduleRenewal();
  }
  const reservation: Reservation = {
    ...decision,
    get costs() {
      return costs;
    },
    get signal() {
      return lost.signal;
    },
    extend: (totals) => enqueue(async () => {
      const fields = { costs: amounts("costs", totals) };
      if (!id || ended) {
        return ended ? toDecision({ allowed: false, never: true }) : decision;
      }
      const next = await update("/v1/extend", fields).catch(env.fallback);
      costs = (next.allowed && next.costs) || costs;
      return toDecision(next);
    }),
    async settle(used, options = {}) {
      checkNames(options, ["failed", "abandoned", "estimated", "served"]);
      return end("/v1/settle", { used: amounts("used", used), ...options });
    },
    async cancel(outcome = {}) {
      checkNames(outcome, ["failed", "abandoned"]);
      return end("/v1/cancel", outcome);
    },
  };
  return {
    reservation,
    release: (end) => end().catch(env.report).finally(stop),
    establish() {
      if (id && !established) {
        established = true;
        void enqueue(renew);
      }
    },
  };
}
