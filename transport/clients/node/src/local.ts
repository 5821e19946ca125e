// Counts rates in code in this process. It answers calls of the HTTP API as a node does: see local.json.

import type { Call } from "./cluster.js";
import { capacityOf, type Counter, counterFor, type Limit, windowOf } from "./counters.js";
import type { Answer } from "./decision.js";
import type { Sender } from "./dispatcher.js";
import { DrosselError } from "./errors.js";
import type { Report } from "./headers.js";
import { costOf, invalid, keyOf, limitOf } from "./local-request.js";
import { Recent } from "./recent.js";
import type { Body } from "./request.js";
import { Responder } from "./responder.js";

// Estimates of memory, in bytes.
const MAX_SIZE = 64 << 20;
const KEY_SIZE = 600;
const RECORD_SIZE = 110;

// As at a node, a key has a counter for each class of periods: PERIOD_UNIT times a power of two.
const PERIOD_UNIT = 125_000_000n;
const LAST_CLASS = 29;

const MAX_PAUSE = 3_600_000_000_000n;

/** A node must be able to read the durations in an admission as 64-bit integers. */
const MAX_DURATION = 9e18;

interface Usage {
  counter: Counter;
  pausedUntil: bigint;
}

export class LocalLimiter implements Sender {
  #usage = new Recent<Usage>(MAX_SIZE);

  async post(path: string, body: string, call: Call): Promise<unknown> {
    call.signal?.throwIfAborted();
    return this.answer(path, body);
  }

  close(): void {
    this.#usage = new Recent(MAX_SIZE);
  }

  answer(route: string, text: string): Answer | undefined {
    const body = JSON.parse(text) as Body;
    if (route === "/v1/reserve" || !(body.limit || body.inline)) {
      throw new DrosselError("not_found", "policies and reservations need a daemon, but this client is local: " +
        "pass a rate in code (to reset one, inline), or replace the option local with urls", "no_policies");
    }
    const { path, address } = keyOf(body);
    if (route === "/v1/reset") {
      this.#reset(path);
      return undefined;
    }
    const limit = limitOf(body);
    const cost = costOf(body);
    const responder = body.http && new Responder(body.http);
    const now = BigInt(Math.round(performance.now() * 1e6));
    const id = JSON.stringify([classOf(limit), path]);
    const known = this.#usage.get(id);
    const usage = { counter: counterFor(limit, now, known?.counter), pausedUntil: known?.pausedUntil ?? 0n };
    let answer: Answer | undefined;
    if (route === "/v1/pause") {
      pause(usage, now, nanoseconds(body.duration));
    } else if (body.refund) {
      usage.counter.refund(cost, now - nanoseconds(body.ago));
    } else {
      const verdict = decide(usage, limit, now, cost, body.check_only || body.cost === 0);
      answer = toAnswer(body.policy ?? "", verdict, responder, address);
    }
    this.#usage.set(id, usage, KEY_SIZE + 2 * id.length + RECORD_SIZE * usage.counter.length);
    return answer;
  }

  #reset(path: string[]): void {
    const turns = path.with(-1, `${path.at(-1)} (turns)`); // the pacer of outgoing calls
    for (let periodClass = 0; periodClass <= LAST_CLASS; periodClass++) {
      this.#usage.delete(JSON.stringify([periodClass, path]));
      this.#usage.delete(JSON.stringify([periodClass, turns]));
    }
  }
}

function classOf({ count, period }: Limit): number {
  const bits = period < PERIOD_UNIT ? 0 : (period / PERIOD_UNIT).toString(2).length;
  return count === 0n ? LAST_CLASS : Math.min(bits, LAST_CLASS);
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

function decide({ counter, pausedUntil }: Usage, limit: Limit, now: bigint, cost: bigint, checkOnly: boolean): Verdict {
  const paused = Math.max(Number(pausedUntil - now), 0);
  const atLeastPause = (ns: bigint): number => Math.min(Math.max(Number(ns), paused), MAX_DURATION);
  const retryAfter = counter.retryAfter(cost);
  const allowed = retryAfter === 0n && paused === 0;
  const wait = allowed && limit.algorithm === "paced" ? Number(counter.resetAfter()) : 0;
  if (allowed && !checkOnly) {
    counter.charge(cost);
  }
  return {
    allowed,
    name: "inline",
    unit: "requests",
    limit: Number(capacityOf(limit)),
    remaining: paused > 0 ? 0 : Number(counter.remaining()),
    window: Math.min(Number(windowOf(limit)), MAX_DURATION),
    resetAfter: atLeastPause(counter.resetAfter()),
    retryAfter: allowed || retryAfter === undefined ? undefined : atLeastPause(retryAfter),
    refills: limit.algorithm !== "sliding",
    wait,
    refusal: paused > 0 ? "paused" : undefined,
  };
}

function toAnswer(policy: string, v: Verdict, responder?: Responder, address?: string): Answer {
  const duration = (ns: number): string => `${ns / 1e9}s`;
  const http = v.allowed ? responder?.allow(policy, v) : responder?.deny(v, v.refusal);
  return {
    allowed: v.allowed,
    limit: v.limit,
    remaining: v.remaining,
    retry_after: v.retryAfter === undefined ? undefined : duration(v.retryAfter),
    never: !v.allowed && v.retryAfter === undefined,
    reset_after: duration(v.resetAfter),
    window: duration(v.window),
    wait: duration(v.wait),
    policy,
    limit_name: v.name,
    unit: v.unit,
    refusal: v.refusal,
    decided_by: "local",
    http: http && address ? { ...http, key: address } : http,
  };
}
