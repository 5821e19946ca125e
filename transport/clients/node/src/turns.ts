// A rate is enforced by two inline limits: a pacer hands out turns, and a sliding window admits a call
// when its turn has come. Go's package pace explains them, and must derive the same keys and limits.

import type { Drossel } from "./client.js";
import { DrosselError } from "./errors.js";
import type { CheckOptions } from "./request.js";
import { UNIT_MS } from "./retry-after.js";
import { sleep } from "./sleep.js";

const WINDOW_MARGIN = 7;
const TURN_MARGIN = 8;
const STALE_MARGIN = 5;
const MAX_STRETCHED_MS = 20_000;
const OUTAGE_POLL_MS = 250;

/** A call was not sent, because it would have had to wait too long. */
export class LimitedError extends DrosselError {
  override name = "LimitedError";

  /** `retryAfterMs` is undefined if waiting does not help. */
  constructor(readonly retryAfterMs: number | undefined) {
    const advice = retryAfterMs === undefined ? "waiting does not help" : `retry in ${Math.ceil(retryAfterMs)} ms`;
    super("rate_limited", `rate limited, and not sent: ${advice}`);
  }
}

class Rate {
  readonly #count: number;
  readonly #periodMs: number;

  constructor(text: string) {
    const [, count, units = 1, unit = ""] = /^([1-9]\d*)\/([1-9]\d*)?(ms|s|min|m|h|d)$/.exec(text) ?? [];
    if (!count) {
      throw new TypeError(`drossel: rate is "${text}", want one such as 20/s or 100/10min, in ms, s, min, h or d`);
    }
    this.#count = Number(count);
    this.#periodMs = Number(units) * (UNIT_MS[unit] ?? 0);
  }

  window(): CheckOptions["limit"] {
    return { rate: `${this.#count}/${this.#microseconds(WINDOW_MARGIN)}us sliding` };
  }

  /** Returns a limit that gives a turn only if it comes in time. */
  pacer(leftMs: number): CheckOptions["limit"] {
    const period = this.#microseconds(TURN_MARGIN);
    const burst = Math.min(Math.floor(leftMs * 1000 * this.#count / period), Number.MAX_SAFE_INTEGER);
    return { rate: `${this.#count}/${period}us paced`, burst };
  }

  /** Reports whether a call that is so late should take another turn. */
  isStale(lateMs: number, leftMs: number): boolean {
    return leftMs > this.#periodMs && lateMs > Math.min(this.#periodMs, MAX_STRETCHED_MS) / 100 * STALE_MARGIN;
  }

  #microseconds(margin: number): number {
    return this.#periodMs * 1000 + Math.min(this.#periodMs, MAX_STRETCHED_MS) * 10 * margin;
  }
}

/** Decides when outgoing calls may be sent. Times are those of `performance.now`. */
export class Turns {
  readonly #rate?: Rate;
  readonly #unshared = new Map<string, number>(); // the ends of the pauses that no node has confirmed

  constructor(readonly client: Drossel, readonly policy: string, rate: string | undefined, readonly failOpen: boolean) {
    this.#rate = rate === undefined ? undefined : new Rate(rate);
  }

  async wait(key: string, deadline: number, signal: AbortSignal | undefined): Promise<void> {
    const left = () => Math.max(deadline - performance.now(), 0);
    const rate = this.#rate;
    let hasTurn = false;
    let dueAt = 0;
    let roundTripMs = 0;
    let missed = false; // it has given up a turn
    const isLate = (graceMs: number) => hasTurn && !missed && rate?.isStale(performance.now() - dueAt - graceMs, left());
    let inOutage = false; // then it only looks, because what a fallback admits is charged later
    for (;;) {
      const pausedMs = (this.#unshared.get(key) ?? 0) - performance.now();
      if (pausedMs > left()) {
        throw new LimitedError(pausedMs);
      } else if (pausedMs > 0) {
        await sleep(pausedMs, signal);
        hasTurn = false;
        continue;
      }
      if (isLate(0)) {
        missed = true;
        hasTurn = false;
      }
      const turn = rate && !hasTurn ? { key: `${key} (turns)`, limit: rate.pacer(left()) } : undefined;
      const call = turn ?? { key, limit: rate?.window() };
      const maxWaitMs = rate ? undefined : left();
      const askedAt = performance.now();
      const d = await this.client.check(this.policy, { ...call, maxWaitMs, checkOnly: inOutage, signal });
      const isOverloaded = d.refusal === "client_overloaded";
      if (isOverloaded || (d.degraded && d.refusal !== "paused" && (rate || !d.node))) {
        if (this.failOpen && !isOverloaded) {
          return;
        } else if (left() < OUTAGE_POLL_MS) {
          throw new DrosselError("unavailable", "not sent, because no node has decided the call in time");
        }
        inOutage = true;
        await sleep(OUTAGE_POLL_MS, signal);
      } else if (inOutage) {
        inOutage = false;
        hasTurn = false;
      } else if (d.allowed && isLate(roundTripMs)) {
        missed = true;
        hasTurn = false;
      } else if (d.allowed) {
        roundTripMs = performance.now() - askedAt;
        dueAt = performance.now() + d.waitMs;
        await this.#awaitTurn(call, d.waitMs, turn ? Infinity : left(), signal);
        if (!turn) {
          return;
        }
        hasTurn = true;
      } else if (turn && missed) {
        hasTurn = true; // the window alone keeps the rate
      } else {
        const waitMs = turn && d.retryAfterMs ? Math.max(Math.ceil(d.resetAfterMs), d.retryAfterMs) : d.retryAfterMs;
        if (waitMs === undefined || waitMs > left()) {
          throw new LimitedError(waitMs);
        }
        hasTurn &&= d.refusal !== "paused";
        await sleep((d.retryAfterMs ?? 0) + (rate ? 0 : Math.min(Math.random() * 100, left() - waitMs)), signal);
      }
    }
  }

  async #awaitTurn(call: CheckOptions, ms: number, mostMs: number, signal: AbortSignal | undefined): Promise<void> {
    try {
      if (ms > mostMs) {
        throw new LimitedError(ms);
      } else if (ms > 0) {
        await sleep(ms, signal);
      }
    } catch (error) {
      this.client.refund(this.policy, call).catch((failure) => this.client.report(failure));
      throw error;
    }
  }

  /** Pauses a key for the fleet. If that fails, only this wrapper obeys the pause. */
  async pause(key: string, durationMs: number): Promise<void> {
    const now = performance.now();
    try {
      await this.client.pause(this.policy, { key, limit: this.#rate?.window(), durationMs });
    } catch (error) {
      this.client.report(error);
      this.#unshared.forEach((end, other) => end <= now && this.#unshared.delete(other));
      this.#unshared.set(key, Math.max(now + durationMs, this.#unshared.get(key) ?? 0));
    }
  }
}
