// Counts limits in code in this process. It answers calls of the HTTP API as a node does: see local.json.

import { Clock } from "./clock.js";
import type { Call } from "./cluster.js";
import { type Counter, counterFor } from "./counters.js";
import type { Answer } from "./decision.js";
import type { Sender } from "./dispatcher.js";
import { DrosselError } from "./errors.js";
import { ExpiringMap } from "./expiring-map.js";
import type { Report } from "./headers.js";
import { costOf, invalid, keyOf, type RateWindow, windowsOf } from "./local-request.js";
import { Quota } from "./quota.js";
import { type Body, escapeLoneSurrogates } from "./request.js";
import { Responder } from "./responder.js";
import { COUNTS_EVICTED, warnOnce } from "./warnings.js";
import { LAST_CLASS } from "./windows.js";

// Estimates of memory, in bytes.
const MAX_SIZE = 64 << 20;
const KEY_SIZE = 600;
const RECORD_SIZE = 110;

const MAX_PAUSE = 3_600_000_000_000n;

/** A node must be able to read the durations in an admission as 64-bit integers. */
const MAX_DURATION = 9e18;

/** The usage of one key in one window. */
interface Usage {
  id: string;
  window: RateWindow;
  counter: Counter;
  pausedUntil: bigint;
}

export class LocalLimiter implements Sender {
  readonly #clock = new Clock();
  #usage = this.#noUsage();

  async post(path: string, body: string, call: Call): Promise<unknown> {
    call.signal?.throwIfAborted();
    return this.answer(path, body);
  }

  close(): void {
    this.#usage = this.#noUsage();
  }

  answer(route: string, text: string): Answer | undefined {
    const answer = this.apply(route, JSON.parse(text) as Body);
    const admission = answer?.http?.admission;
    if (answer?.http && admission) {
      answer.http = { ...answer.http, admission }; // plain data, as from a node
    }
    return answer;
  }

  /** Is `answer` for a call that need not pass through JSON. */
  apply(route: string, body: Body): Answer | undefined {
    const isInCode = route === "/v1/reset" ? body.inline || !body.name : body.limit; // only a policy has named limits
    if (route === "/v1/reserve" || !isInCode) {
      throw new DrosselError("not_found", "policies and reservations need a daemon, but this client is local: " +
        "pass a rate or quota in code, or replace the option local with urls", "no_policies");
    }
    if (body.request_id) {
      throw invalid("a rate in code takes no requestId: omit it, or use a policy at a daemon");
    }
    const { path, address } = keyOf(body);
    if (route === "/v1/reset") {
      this.#reset(path);
      return undefined;
    }
    const windows = windowsOf(body);
    const cost = costOf(body);
    const responder = body.http && Responder.of(body.http);
    const now = this.#clock.now();
    const usages = windows.map((window) => this.#usageOf(idOf(window.periodClass, path), window, now));
    let answer: Answer | undefined;
    if (route === "/v1/pause") {
      pause(usages[0] as Usage, now, nanoseconds(body.duration));
    } else if (body.refund) {
      usages.forEach(({ counter }) => counter.refund(cost, now - nanoseconds(body.ago)));
    } else {
      const fitsOthers = usages.length === 1 || usages.every((usage) => fits(usage, now, cost));
      const isLook = body.check_only || body.cost === 0;
      const verdicts = usages.map((usage) => decide(usage, now, cost, isLook || !fitsOthers));
      answer = toAnswer(body.policy ?? "", verdicts, responder, address);
      if (isLook && !responder) {
        answer.limits = usages.map((usage) => describe(body.policy ?? "", usage));
      }
    }
    for (const usage of usages) {
      const size = KEY_SIZE + 2 * usage.id.length + RECORD_SIZE * usage.counter.length;
      this.#usage.set(usage.id, usage, size, expiryOf(usage, now), Number(now));
    }
    return answer;
  }

  /** Returns the usage of a key, brought up to date. */
  #usageOf(id: string, window: RateWindow, now: bigint): Usage {
    const known = this.#usage.get(id);
    const counter = counterFor(window.limit, now, known?.counter);
    if (known?.counter === counter && known.window === window) {
      return known;
    }
    return { id: known?.id ?? id, window, counter, pausedUntil: known?.pausedUntil ?? 0n };
  }

  #noUsage(): ExpiringMap<Usage> {
    return new ExpiringMap(MAX_SIZE, () => warnOnce(this, COUNTS_EVICTED));
  }

  #reset(path: string[]): void {
    const turns = path.with(-1, `${path.at(-1)} (turns)`); // the pacer of outgoing calls
    for (let periodClass = 0; periodClass <= LAST_CLASS; periodClass++) {
      this.#usage.delete(idOf(periodClass, path));
      this.#usage.delete(idOf(periodClass, turns));
    }
  }
}

/** Returns a new string. A concatenation could refer to a slice of a large header, and keep all of it in memory. */
function idOf(periodClass: number, path: string[]): string {
  const id = JSON.stringify([periodClass, path]);
  return escapeLoneSurrogates(id); // as in the calls that have passed through JSON
}

function fits({ counter, pausedUntil }: Usage, now: bigint, cost: bigint): boolean {
  return pausedUntil <= now && counter.retryAfter(cost) === 0n;
}

/** Returns the time from which a key's usage equals that of a new key. */
function expiryOf({ counter, pausedUntil }: Usage, now: bigint): number {
  const resetAfter = counter.resetAfter();
  if (resetAfter === 0n && counter.used() > 0n) {
    return Infinity; // a rate of 0 never refills its burst
  }
  return Math.max(Number(now + resetAfter), Number(pausedUntil));
}

function nanoseconds(duration = "0ms"): bigint {
  return BigInt(parseInt(duration)) * 1_000_000n;
}

function pause(usage: Usage, now: bigint, duration: bigint): void {
  if (duration <= 0n || duration > MAX_PAUSE) {
    throw invalid("want a duration above 0 and of at most an hour; a reset lifts a pause");
  }
  if (now + duration > usage.pausedUntil) {
    usage.pausedUntil = now + duration;
  }
}

interface Verdict extends Report {
  wait: number;
  refusal?: string;
}

function atLeast(least: number, duration: bigint): number {
  return Math.min(Math.max(Number(duration), least), MAX_DURATION);
}

function decide({ window, counter, pausedUntil }: Usage, now: bigint, cost: bigint, checkOnly: boolean): Verdict {
  const { name, limit } = window;
  const paused = pausedUntil > now ? Number(pausedUntil - now) : 0;
  const retryAfter = counter.retryAfter(cost);
  const allowed = retryAfter === 0n && paused === 0;
  const wait = allowed && limit.algorithm === "paced" ? Number(counter.resetAfter()) : 0;
  if (allowed && !checkOnly) {
    counter.charge(cost);
  }
  return {
    allowed,
    name,
    unit: "requests",
    limit: window.capacity,
    remaining: paused > 0 ? 0 : Number(counter.remaining()),
    window: Math.min(window.refillTime, MAX_DURATION),
    resetAfter: atLeast(paused, counter.resetAfter()),
    retryAfter: allowed || retryAfter === undefined ? undefined : atLeast(paused, retryAfter),
    refills: window.refills,
    wait,
    refusal: paused > 0 ? "paused" : undefined,
  };
}

/** Returns an item of a look's `limits`. */
function describe(policy: string, { window: { name, capacity }, counter }: Usage): object {
  const used = Number(counter.used());
  const resetAfter = atLeast(0, counter.resetAfter());
  const isQuota = counter instanceof Quota;
  const renews = new Date(isQuota ? counter.end : Math.round(Date.now() / 1e3 + resetAfter / 1e9) * 1e3);
  return {
    policy,
    name,
    unit: "requests",
    limit: capacity,
    max_overage: 0,
    used,
    overage: 0,
    reserved: 0,
    remaining: Math.max(capacity - used, 0),
    ...((isQuota || resetAfter > 0) && { renews: renews.toISOString().replace(".000", "") }),
  };
}

/** Ranks first the denial with the longest wait, and then the window with the least room. */
function rank({ allowed, remaining, retryAfter = Infinity }: Verdict): number {
  return allowed ? remaining : -retryAfter;
}

function toAnswer(policy: string, all: Verdict[], responder?: Responder, address?: string): Answer {
  const v = all.reduce((best, each) => (rank(each) < rank(best) ? each : best));
  const http = v.allowed ? responder?.allow(policy, all) : responder?.deny(policy, v, v.refusal, undefined, all);
  if (http && address) {
    (http as { key?: string }).key = address; // a copy would lack the admission
  }
  return {
    allowed: v.allowed,
    limit: v.limit,
    remaining: v.remaining,
    retry_after: v.retryAfter,
    never: !v.allowed && v.retryAfter === undefined,
    reset_after: v.resetAfter,
    window: v.window,
    wait: v.allowed ? (all[0] as Verdict).wait : 0, // only the shortest window can be paced
    policy,
    limit_name: v.name,
    unit: v.unit,
    refusal: v.refusal,
    decided_by: "local",
    http,
  };
}
