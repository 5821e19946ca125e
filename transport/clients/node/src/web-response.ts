// Applies a verdict to a Response of the Fetch API, for the middlewares that use one.

import type { Decision } from "./decision.js";
import { type Ending, type Incoming, ORPHAN_MS, type Verdict } from "./guard.js";

export type Respond = () => Response | PromiseLike<Response>;

export function incoming(request: Request): Incoming {
  const { host, pathname } = new URL(request.url);
  return { method: request.method, host, path: pathname, isAbandoned: () => request.signal.aborted };
}

/** The headers that inner middlewares have replaced, by request. */
const replaced = new WeakMap<Request, Set<string>>();

/** Returns the denial, or the response of `next` with the rate limit headers. */
export async function respond(
  request: Request,
  verdict: Verdict,
  next: Respond,
  onDeny?: (decision: Decision) => Response | PromiseLike<Response>,
): Promise<Response> {
  const { status, headers, body, stale, decision, end, endsAtStart } = verdict;
  if (status !== undefined && !(decision && onDeny)) {
    noteReplaced(request, stale);
    return new Response(body, { status, headers });
  }
  let response: Response;
  try {
    response = await (status !== undefined && decision && onDeny ? onDeny(decision) : next());
  } catch (error) {
    await end?.({ abandoned: request.signal.aborted });
    throw error;
  }
  const skipped = replaced.get(request);
  const added = Object.entries(headers).filter(([name]) => name !== "Content-Type" && !skipped?.has(name));
  noteReplaced(request, stale);
  if (!end && added.length === 0) {
    return response;
  }
  // A WebSocket upgrade or Response.error() cannot be copied.
  const copyable = response.status >= 200;
  let stream = response.body;
  if (end) {
    const ending = request.signal.aborted ? { abandoned: true } : { status: response.status };
    if (!endsAtStart && copyable && stream && request.method !== "HEAD" && !ending.abandoned) {
      stream = follow(stream, request.signal, ending, end);
    } else {
      await end(ending);
    }
  }
  if (!copyable) {
    return response;
  }
  const copy = new Response(stream, response); // the original's headers may be immutable
  for (const [name, value] of added) {
    if (!copy.headers.has(name)) {
      copy.headers.set(name, value);
    }
  }
  return copy;
}

function noteReplaced(request: Request, names: string[] | undefined): void {
  if (names) {
    replaced.set(request, new Set([...(replaced.get(request) ?? []), ...names]));
  }
}

/** Returns a copy of `body` that calls `end` when it is finished, cancelled, or never read. */
function follow(body: ReadableStream, signal: AbortSignal, ending: Ending, end: (ending: Ending) => Promise<void>) {
  const reader = body.getReader();
  const finish = () => {
    clearTimeout(unread);
    signal.removeEventListener("abort", finish);
    return end(ending);
  };
  const unread = setTimeout(finish, ORPHAN_MS);
  unread.unref?.(); // not every runtime has it
  signal.addEventListener("abort", finish);
  return new ReadableStream({
    async pull(controller) {
      clearTimeout(unread);
      const { done, value } = await reader.read().catch(async (error: unknown) => {
        await finish();
        throw error;
      });
      if (done) {
        await finish(); // a serverless runtime may freeze the process once the response is complete
        controller.close();
      } else {
        controller.enqueue(value);
      }
    },
    cancel: (reason) => Promise.all([finish(), reader.cancel(reason)]).then(() => {}),
  }, { highWaterMark: 0 });
}
