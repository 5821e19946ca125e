import type { Drossel } from "./client.js";
import type { Decision } from "./decision.js";
import { guard } from "./guard.js";
import type { LimitOptions } from "./limit-options.js";
import { UNSEEN_WEBSOCKET, warnOnce } from "./warnings.js";
import { incoming, type Respond, respond } from "./web-response.js";

export interface FetchOptions<R extends Request> extends LimitOptions<R> {
  /** Returns the response to a denied request. The rate limit headers are added to it. */
  onDeny?: (request: R, decision: Decision) => Response | PromiseLike<Response>;
}

/**
 * Returns a middleware for the Fetch API, as in Next.js. It returns a denial, or else the response
 * of `next`. A Request has no client address, so set `key`, `attributes` or `ip`.
 */
export function limit<R extends Request = Request>(drossel: Drossel, options: FetchOptions<R> = {}) {
  const decide = guard(drossel, options);
  const { onDeny } = options;
  const followWebSocket = () => warnOnce(drossel, UNSEEN_WEBSOCKET);
  return async (request: R, next: Respond): Promise<Response> => {
    // Next.js loads routes on demand, so instances would not agree on the numbers of unnamed rates.
    const verdict = await decide(request, { ...incoming(request), scope: "" });
    return respond(request, request, verdict, next, followWebSocket, onDeny && ((d) => onDeny(request, d)));
  };
}
