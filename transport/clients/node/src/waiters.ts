// Waiting for a limit in code, which has no queue at the nodes.

import type { Decision } from "./decision.js";
import { parseQuota } from "./rate.js";
import { ANY_WAIT_MS, type CheckOptions, duration, encode } from "./request.js";
import { sleep } from "./sleep.js";
import { parseWindows } from "./windows.js";

export interface WaitOptions extends CheckOptions {
  /** Waits until a rate such as "5/s" admits the call, by default for any time. The policy is its name. */
  rate?: string;
  /** How many calls `rate` admits at once. Default: its count. */
  burst?: number;
  /** A quota such as "1000/month", with or without `rate`. Set `maxWaitMs`, or a call may wait for the next month. */
  quota?: string;
}

/** The longest sleep between two checks. Meanwhile the limit may have been raised, reset or turned off. */
const RECHECK_MS = 2000;

type Check = (policy: string | undefined, options: CheckOptions) => Promise<Decision>;

/** Queues the calls for each key. Only the head of a queue repeats its check. */
export class Waiters {
  readonly #queues = new Map<string, Set<AbortController>>(); // aborting wakes a call
  readonly #check: Check;

  constructor(check: Check) {
    this.#check = check;
  }

  async wait(policy: string | undefined, given: WaitOptions): Promise<Decision> {
    const { rate, burst, quota, maxWaitMs = Infinity, ...options } = given;
    if (options.limit) {
      throw new TypeError("drossel: wait takes either rate and quota, or limit");
    }
    if ("quota" in given) {
      parseQuota(quota);
    }
    duration("maxWaitMs", maxWaitMs);
    const isPaced = ("rate" in given || "burst" in given) && parseWindows(rate)[0].algorithm === "paced";
    // A turn at a pacer could come after the deadline, so none is taken in advance.
    const call = { ...options, limit: { rate, burst: isPaced ? 0 : burst, quota } };
    const { subject } = encode(policy, call);
    const begun = performance.now();
    const left = () => begun + maxWaitMs - performance.now();
    const isFinal = ({ allowed, retryAfterMs }: Decision) => allowed || retryAfterMs === undefined || retryAfterMs > left();
    if (!this.#queues.has(subject)) {
      const decision = await this.#check(policy, call);
      if (isFinal(decision)) {
        return decision;
      }
    }
    const turn = new AbortController();
    const wake = () => turn.abort();
    const queue = this.#queues.get(subject) ?? new Set();
    this.#queues.set(subject, queue.add(turn));
    call.signal?.addEventListener("abort", wake);
    try {
      while (headOf(queue) !== turn && left() > 0 && !call.signal?.aborted) {
        await sleep(Math.min(left(), ANY_WAIT_MS), turn.signal).catch(() => undefined);
      }
      for (;;) {
        call.signal?.throwIfAborted();
        const decision = await this.#check(policy, call);
        if (isFinal(decision)) {
          return { ...decision, waitedMs: performance.now() - begun };
        }
        await sleep(Math.min(decision.retryAfterMs ?? 0, RECHECK_MS), call.signal);
      }
    } finally {
      call.signal?.removeEventListener("abort", wake);
      queue.delete(turn);
      headOf(queue)?.abort();
      if (queue.size === 0) {
        this.#queues.delete(subject);
      }
    }
  }
}

function headOf<T>([head]: Set<T>): T | undefined {
  return head;
}
