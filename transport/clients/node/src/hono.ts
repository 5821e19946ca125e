import type { Context, MiddlewareHandler } from "hono";

import type { Drossel } from "./client.js";
import type { Decision } from "./decision.js";
import { guard } from "./guard.js";
import type { LimitOptions } from "./limit-options.js";
import { patternInHono } from "./route-pattern.js";
import { incoming, respond } from "./web-response.js";

export interface HonoOptions extends LimitOptions<Context> {
  /** Returns the response to a denied request. The rate limit headers are added to it. */
  onDeny?: (context: Context, decision: Decision) => Response | PromiseLike<Response>;
}

/**
 * Returns the middleware of `drossel/fetch` for Hono. Its functions get the Context. To limit by
 * address, set `ip` to `(c) => getConnInfo(c).remote.address`, with the helper of your runtime.
 */
export function limit(drossel: Drossel, options: HonoOptions = {}): MiddlewareHandler {
  const decide = guard(drossel, options);
  const { onDeny } = options;
  return async (context, next) => {
    const request = context.req.raw;
    const verdict = await decide(context, { ...incoming(request), pattern: () => patternInHono(context.req) });
    const serve = () => next().then(() => context.res);
    const response = await respond(request, context, verdict, serve, onDeny && ((d) => onDeny(context, d)));
    // Only newResponse keeps the headers that earlier middleware has set with context.header.
    context.res = verdict.status === undefined ? response : context.newResponse(response.body, response);
  };
}
