import { Batcher } from "./batch.js";
import { type Call, Cluster } from "./cluster.js";
import { type Answer, type Decision, fallback, toDecision } from "./decision.js";
import { Denials } from "./denials.js";
import { asError, defaultOnError, isOutage } from "./errors.js";
import { checkNames, checkTypes, wrong } from "./options.js";
import {
  ANY_WAIT_MS, CHECK, type CheckOptions, encode, type Encoded, REFUND, type RefundOptions, RESERVE, type ReserveOptions,
  RESET, type ResetOptions,
} from "./request.js";
import { type Held, hold, type Reservation } from "./reservation.js";
import { atMost, sleep } from "./sleep.js";
import type { TlsOptions } from "./transport.js";

export interface DrosselOptions {
  /** The HTTP addresses of some or all nodes. Default: `http://127.0.0.1:7080`. */
  urls?: string | readonly string[] | undefined;
  /** An access token with the role `check`. */
  token?: string | undefined;
  /** The timeout of one attempt, excluding time in a queue. Default: 500. */
  timeoutMs?: number;
  /** Deny requests that no node decides. By default they are allowed. Either way they are `degraded`. */
  failClosed?: boolean;
  /** Receives the errors that are not thrown, also a middleware's. Default: log the 1st, 2nd, 4th and so on. */
  onError?: (error: Error) => void;
  tls?: TlsOptions;
}

type Send = (body: string, call: Call) => Promise<unknown>;

/** How long a reservation waits for the end of an earlier one, so that a caller finds its own slot free. */
const END_WAIT_MS = 100;

/**
 * A client of a Drossel cluster. Create one, and share it.
 *
 * A denial is a value. If no node answers, the client fails open, or closed with `failClosed`.
 * Mistakes such as an unknown policy or a wrong token reject with a `DrosselError`.
 * Where `policy` is undefined, all policies that match the attributes apply.
 */
export class Drossel {
  readonly #cluster: Cluster;
  readonly #batcher: Batcher;
  readonly #failClosed: boolean;
  readonly #onError: (error: Error) => void;
  readonly #denials = new Denials();
  readonly #ending = new Map<string, Promise<unknown>>(); // the latest settlement in progress, by subject

  constructor(options: DrosselOptions = {}) {
    checkNames(options, ["urls", "token", "timeoutMs", "failClosed", "onError", "tls"]);
    checkNames(options.tls ?? {}, ["ca", "cert", "key"]);
    checkTypes(options, "string", ["token"]);
    checkTypes(options, "boolean", ["failClosed"]);
    checkTypes(options, "function", ["onError"]);
    const { urls = "http://127.0.0.1:7080", token, timeoutMs = 500, failClosed = false, onError, tls } = options;
    if (!(typeof timeoutMs === "number" && timeoutMs > 0 && timeoutMs <= ANY_WAIT_MS)) {
      throw wrong("timeoutMs", timeoutMs, `a number above 0 and at most ${ANY_WAIT_MS}`);
    }
    this.#cluster = new Cluster([urls].flat().map(String), token?.trim(), timeoutMs, tls);
    this.#batcher = new Batcher(this.#cluster);
    this.#failClosed = failClosed;
    this.#onError = onError ?? defaultOnError();
  }

  /** Decides a request, and consumes its cost if it is allowed. */
  async check(policy: string | undefined, options: CheckOptions = {}): Promise<Decision> {
    checkNames(options, CHECK);
    return (await this.#decide(this.#poster("/v1/check"), encode(policy, options), options)).decision;
  }

  /** @internal Is `check` for a middleware, which has encoded the call already. */
  async checkEncoded(call: Encoded, options: CheckOptions): Promise<Decision> {
    return (await this.#decide((body, how) => this.#batcher.check(body, how), call, options)).decision;
  }

  /** Like `check`, but waits in the policy's queue and for its pacer. Without either, it does not wait. */
  async wait(policy: string | undefined, options: CheckOptions = {}): Promise<Decision> {
    checkNames(options, CHECK);
    const decision = await this.check(policy, { ...options, maxWaitMs: options.maxWaitMs ?? ANY_WAIT_MS });
    if (decision.waitMs === 0) {
      return decision;
    }
    await sleep(decision.waitMs, options.signal);
    return { ...decision, waitMs: 0, waitedMs: decision.waitedMs + decision.waitMs };
  }

  /** Returns the cost of an allowed check. If no node answers, the refund is lost and `onError` is called. */
  async refund(policy: string | undefined, options: RefundOptions = {}): Promise<void> {
    checkNames(options, REFUND);
    await this.giveBack(policy, options);
  }

  /** @internal Is `refund` for a middleware, whose options include `http`. */
  async giveBack(policy: string | undefined, options: RefundOptions): Promise<void> {
    const { body } = encode(policy, options, { refund: true });
    try {
      await this.#cluster.post("/v1/check", body, { idempotent: !!options.requestId, signal: options.signal });
    } catch (error) {
      this.#fallback(error);
    } finally {
      this.#denials.clear(performance.now());
    }
  }

  /** Resets the counts of a key. It rejects if no node answers. */
  async reset(policy: string, options: ResetOptions = {}): Promise<void> {
    checkNames(options, RESET);
    const { body } = encode(policy, options, { name: options.name, inline: options.inline });
    try {
      await this.#cluster.post("/v1/reset", body, { idempotent: true, signal: options.signal });
    } finally {
      this.#denials.clear(performance.now());
    }
  }

  /**
   * Reserves tokens or a concurrency slot while `block` runs, and returns its result. The block also
   * runs after a denial, so look at `allowed` first. If it neither settles nor cancels, the reserved
   * amounts are charged, and if it throws, the call counts as failed.
   */
  async reserve<T>(
    policy: string | undefined,
    options: ReserveOptions,
    block: (reservation: Reservation) => T | PromiseLike<T>,
  ): Promise<T> {
    checkNames(options, RESERVE);
    if (typeof block !== "function") {
      throw new TypeError("drossel: reserve needs a function, during which the reservation is held");
    }
    const { reservation, release } = await this.#holdUnlessAborted(policy, options);
    let failed: true | undefined = true;
    try {
      const result = await block(reservation);
      failed = undefined;
      return result;
    } finally {
      await release(() => reservation.settle(undefined, { failed }));
    }
  }

  /**
   * Rejects as soon as the signal aborts, but gives the call a timeout to finish. Only its answer has
   * the ID with which to cancel the reservation.
   */
  #holdUnlessAborted(policy: string | undefined, { signal, ...options }: ReserveOptions): Promise<Held> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const onAbort = () => reject(signal?.reason);
      signal?.addEventListener("abort", onAbort);
      this.hold(policy, { ...options, isAbandoned: () => signal?.aborted === true })
        .then((held) => (signal?.aborted ? held.release(held.reservation.cancel) : resolve(held)), reject)
        .finally(() => signal?.removeEventListener("abort", onAbort));
    });
  }

  /** @internal Makes a reservation that the caller must release. */
  async hold(policy: string | undefined, options: ReserveOptions, attempt = false): Promise<Held> {
    const call = encode(policy, options, { begin: true, attempt: attempt || undefined });
    const { subject } = call;
    const earlier = this.#ending.get(subject);
    if (earlier) {
      await atMost(END_WAIT_MS, earlier);
    }
    const { decision, answer } = await this.#decide(this.#poster("/v1/reserve"), call, options);
    return hold(decision, answer, {
      post: (path, body) => this.#cluster.post(path, JSON.stringify(body), { idempotent: true }),
      fallback: (error) => this.#fallback(error),
      report: (error) => this.report(error),
      onEnd: (ended) => {
        const ending = ended.then(() => {
          this.#denials.forget(subject);
          if (this.#ending.get(subject) === ending) {
            this.#ending.delete(subject);
          }
        });
        this.#ending.set(subject, ending);
      },
    });
  }

  /** Waits for settlements in progress, and closes the connections. Idle ones never keep the process alive. */
  async close(): Promise<void> {
    await Promise.all(this.#ending.values());
    this.#cluster.close();
  }

  /** @internal Passes an error to `onError`. It never throws, because it also runs in the background. */
  report(error: unknown): void {
    try {
      this.#onError(asError(error));
    } catch (thrown) {
      console.error("drossel: onError has thrown:", thrown);
    }
  }

  #poster(path: string): Send {
    return (body, call) => this.#cluster.post(path, body, call);
  }

  async #decide(send: Send, call: Encoded, options: CheckOptions): Promise<{ decision: Decision; answer?: Answer }> {
    const { requestId, maxWaitMs, signal, isAbandoned, http } = options;
    const sentAt = performance.now();
    const remembered = this.#denials.get(call, sentAt);
    if (remembered) {
      return { decision: remembered };
    }
    let answer: Answer;
    try {
      const idempotent = !!requestId;
      answer = (await send(call.body, { idempotent, maxWaitMs, signal, isAbandoned })) as Answer;
    } catch (error) {
      return { decision: toDecision(this.#fallback(error, http !== undefined)) };
    }
    const decision = toDecision(answer);
    if (!decision.allowed && !requestId) {
      this.#denials.add(call, decision, sentAt);
    }
    return { decision, answer };
  }

  #fallback(error: unknown, withHttp = false): Answer {
    if (!isOutage(error)) {
      throw error;
    }
    this.report(error);
    return fallback(!this.#failClosed, withHttp);
  }
}
