import type { Drossel } from "./client.js";
import { checkNames, checkTypes, wrong } from "./options.js";
import { duration } from "./request.js";
import { requestedPause } from "./retry-after.js";
import { Turns } from "./turns.js";

export interface PacedFetchOptions {
  /** The provider's limit, such as `20/s`. The policy is then only a name. Without it, the policy must be `pausable`. */
  rate?: string;
  /** What the provider limits, such as an account. Default: the origin of the URL. */
  key?: string | ((url: URL) => string);
  /** How long a call may wait in all. If it would wait longer, it rejects with a `LimitedError`. Default: 60,000. */
  maxWaitMs?: number;
  /** How often a call is sent at most, if the provider asks for a pause. Default: 3. */
  maxAttempts?: number;
  /** Send calls that no node decides. By default they wait for a node, and then reject with `unavailable`. */
  failOpen?: boolean;
  /** Sends the calls. Default: the global `fetch`. */
  fetch?: typeof fetch;
}

const MIN_PAUSE_MS = 100;
const MAX_PAUSE_MS = 3_600_000;

/** Returns a `fetch` that shares a provider's rate limit, and the pauses that it asks for, with the whole fleet. */
export function pacedFetch(client: Drossel, policy: string, options: PacedFetchOptions = {}): typeof fetch {
  checkNames(options, ["rate", "key", "maxWaitMs", "maxAttempts", "failOpen", "fetch"]);
  checkTypes(options, "boolean", ["failOpen"]);
  checkTypes(options, "function", ["fetch"]);
  const { key: keyOf = (url: URL) => url.origin, maxWaitMs = 60_000, maxAttempts = 3, fetch: send = fetch } = options;
  duration("maxWaitMs", maxWaitMs);
  if (typeof policy !== "string" || policy === "") {
    throw wrong("policy", policy, "a name");
  }
  if (!Number.isSafeInteger(maxAttempts) || maxAttempts < 1) {
    throw wrong("maxAttempts", maxAttempts, "a positive integer");
  }
  const turns = new Turns(client, policy, options.rate, options.failOpen ?? false);
  return async (input, init) => {
    const request = typeof input === "object" && "url" in input ? input : undefined;
    const url = new URL(request?.url ?? String(input));
    const key = typeof keyOf === "function" ? keyOf(url) : keyOf;
    if (typeof key !== "string" || key === "") {
      throw wrong("key", key, "a string that is not empty");
    }
    // This also makes Node.js load fetch now, which would delay the first call after its admission.
    const headers = new Headers(init?.headers ?? request?.headers);
    const method = init?.method ?? request?.method ?? "GET";
    const isIdempotent = /^(GET|HEAD|OPTIONS|TRACE|PUT|DELETE)$/i.test(method) || headers.has("idempotency-key");
    const deadline = performance.now() + maxWaitMs;
    for (let attempt = 1; ; attempt++) {
      await turns.wait(key, deadline, init?.signal ?? request?.signal);
      const response = await send(input, init);
      const askedMs = requestedPause(response) ?? (response.status === 429 ? 1000 * 2 ** (attempt - 1) : undefined);
      if (askedMs === undefined) {
        return response;
      }
      const pauseMs = Math.min(Math.max(askedMs, MIN_PAUSE_MS), MAX_PAUSE_MS);
      const endsInTime = performance.now() + pauseMs <= deadline;
      await turns.pause(key, pauseMs);
      // A call may have had an effect before a 503, or before it was redirected.
      const isSafe = isIdempotent || (response.status !== 503 && !response.redirected);
      if (attempt >= maxAttempts || !endsInTime || !isSafe || !isReplayable(init?.body ?? request?.body)) {
        return response;
      }
      response.body?.cancel().catch(() => {}); // nobody reads it
    }
  };
}

function isReplayable(body: unknown): boolean {
  return !body || typeof body === "string" || ArrayBuffer.isView(body) ||
    [ArrayBuffer, Blob, FormData, URLSearchParams].some((type) => body instanceof type);
}
