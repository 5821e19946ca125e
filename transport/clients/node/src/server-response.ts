// Follows a response of node:http, for Express and Fastify.

import type { ServerResponse } from "node:http";

import { ORPHAN_MS, type Verdict } from "./guard.js";

/** Reports whether the client has disconnected. */
export function isClosed(response: ServerResponse): boolean {
  return response.destroyed || response.socket?.destroyed === true;
}

/**
 * Calls the verdict's `end` when the handler is done. If the client disconnects before the response
 * starts, the handler is probably still working. It keeps its slot, or disconnecting would bypass
 * the limit. A closed response emits no events, so a call of `end`, or of `send` in Fastify, shows
 * that the handler has finished.
 */
export function onEnd(response: ServerResponse, { end, endsAtStart }: Verdict, reply?: { send: unknown }): void {
  if (!end) {
    return;
  }
  if (endsAtStart) {
    // node:http also calls writeHead for an implicit header.
    after(response, "writeHead", () => end(isClosed(response) ? { abandoned: true } : { status: response.statusCode }));
  }
  const onClose = () => {
    if (response.headersSent || response.writableEnded) {
      end({ status: response.statusCode });
      return;
    }
    const abandon = () => {
      clearTimeout(timer);
      end({ abandoned: true });
    };
    const timer = setTimeout(abandon, ORPHAN_MS).unref();
    after(response, "end", abandon);
    if (reply) {
      after(reply, "send", abandon);
    }
  };
  if (response.closed) {
    onClose();
  } else {
    response.once("close", onClose);
  }
}

/** Runs `hook` after each call of a method. */
function after<Name extends string>(target: Record<Name, unknown>, name: Name, hook: () => unknown): void {
  const original = target[name] as (...args: unknown[]) => unknown;
  target[name] = (...args: unknown[]) => {
    const result = original.apply(target, args);
    hook();
    return result;
  };
}
