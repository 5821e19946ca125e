// Follows a response of node:http, for Express and Fastify.

import type { ServerResponse } from "node:http";

import { isClosed, onClose } from "./connection.js";
import { type Ender, isEventStream, ORPHAN_MS } from "./outcome.js";

/** The reply of Fastify. */
type Reply = Record<"send" | "hijack", unknown>;

/**
 * Ends the request when the handler is done. If the client disconnects before the response
 * starts, the handler is probably still working. It keeps its slot, or disconnecting would bypass
 * the limit. A closed response emits no events, so a call of `end`, or of `send` in Fastify, shows
 * that the handler has finished.
 */
export function onEnd(response: ServerResponse, { onStart, end }: Ender, reply?: Reply): void {
  const request = response.req as { upgrade?: boolean; ws?: unknown } | undefined;
  let upgraded = false;
  function start(status: number, headers?: unknown) {
    if (!onStart) {
      void end(isClosed(response) ? { abandoned: true } : { status });
    } else if (!isClosed(response)) {
      // getHeader may not know the headers that were passed to writeHead, in any of their forms.
      onStart(status, [response.getHeader("Content-Type"), Object.values(headers ?? {})].flat(2).some(isEventStream));
    }
  }
  // node:http also calls writeHead for an implicit header.
  after(response, "writeHead", (...args) => start(response.statusCode, args.at(-1)));
  // The server has handed the socket of an upgrade over, so nothing writes to the response.
  if (reply && request?.upgrade) {
    after(reply, "hijack", () => {
      upgraded = true;
      start(101);
    });
  }
  // express-ws completes the handshake before any middleware runs. A later one can still reject the request.
  const isExpressWs = !reply && Boolean(request?.upgrade && request.ws);
  if (isExpressWs) {
    onStart?.(101, false);
  }
  onClose(response, () => {
    upgraded ||= isExpressWs && response.statusCode === 200;
    if (upgraded || response.headersSent || response.writableEnded) {
      end({ status: upgraded ? 101 : response.statusCode });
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
  });
}

/** Runs `hook` after each call of a method. */
function after<Name extends string>(target: Record<Name, unknown>, name: Name, hook: (...args: unknown[]) => unknown) {
  const original = target[name] as (...args: unknown[]) => unknown;
  target[name] = (...args: unknown[]) => {
    const result = original.apply(target, args);
    hook(...args);
    return result;
  };
}
