// Selects a node for each call, and applies timeouts and failover.

import { connect } from "#transport";

import { DrosselError } from "./errors.js";
import type { Exchange, Reply, TlsOptions, Transport } from "./transport.js";

/** How long a failed node goes last. */
const SKIP_MS = 5000;

/**
 * A timeout is counted in steps. If the program blocks its event loop, that uses up only one of them,
 * so a call still gets the turns that it needs to connect, send and read the reply.
 */
const STEPS = 10;

interface Node {
  url: string;
  transport: Transport;
  /** When to try a failed node again, or 0 if it has not failed. */
  skipUntil: number;
  /** The liveness probe in progress, which all waiting calls share. */
  probe?: Promise<boolean>;
}

export interface Call {
  /** The call may be repeated even if a node has applied it. */
  idempotent?: boolean;
  /** How long the node may keep the call in a queue. */
  maxWaitMs?: number;
  signal?: AbortSignal;
  /** Polled while the call waits in a queue. If it returns true, the call fails with the code `cancelled`. */
  isAbandoned?: () => boolean;
}

/** An error as the API sends it. */
export interface ApiError {
  code?: string;
  message?: string;
  reason?: string;
}

/** How an older node rejects a call, as during a rolling upgrade. Other unknown fields are the caller's typos. */
const TOO_OLD = /unknown field "(http|attempt|known|established|abandoned|served)"/;

/** Reports whether a node has not applied a call that may succeed if it is repeated. */
export function isRefusal({ code, message = "", reason }: ApiError): boolean {
  return code === "unavailable" || reason === "no_policies" || TOO_OLD.test(message);
}

/** An attempt that has failed because of its node. */
class Failure {
  constructor(
    readonly message: string,
    readonly maybeApplied: boolean,
    readonly details: { reason?: string; cause?: unknown } = {},
  ) {}
}

export class Cluster {
  readonly #nodes: Node[];
  readonly #timeoutMs: number;
  #turn = 0;

  constructor(urls: readonly string[], token: string | undefined, timeoutMs: number, tls?: TlsOptions) {
    if (urls.length === 0) {
      throw new TypeError('drossel: urls is empty, want at least one such as "http://127.0.0.1:7080"');
    }
    if (token && !/^[!-~]+$/.test(token)) {
      throw new TypeError("drossel: token has characters that no access token has");
    }
    const headers = { "Content-Type": "application/json", ...(token && { Authorization: `Bearer ${token}` }) };
    this.#nodes = urls.map(baseUrl).map((url) => ({ url, transport: connect(url, headers, tls), skipUntil: 0 }));
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the decoded response. The error has the code `unavailable` if no node gave one. */
  async post(path: string, body: string, call: Call): Promise<unknown> {
    const untried = [...this.#nodes];
    const messages: string[] = [];
    for (;;) {
      call.signal?.throwIfAborted();
      const node = this.#pick(untried);
      const result = await this.#attempt(node, path, body, call);
      if (!(result instanceof Failure)) {
        return result;
      }
      node.skipUntil = performance.now() + SKIP_MS;
      messages.push(`${node.url}: ${result.message}`);
      untried.splice(untried.indexOf(node), 1);
      if (untried.length === 0 || (result.maybeApplied && !call.idempotent)) {
        const { reason, cause } = result.details;
        throw new DrosselError("unavailable", `no answer to ${path}: ${messages.join("; ")}`, reason, { cause });
      }
    }
  }

  close(): void {
    for (const node of this.#nodes) {
      node.transport.close();
    }
  }

  #pick(untried: Node[]): Node {
    const now = performance.now();
    const usable = untried.filter((node) => node.skipUntil <= now);
    const candidates = usable.length > 0 ? usable : untried;
    const node = candidates[this.#turn++ % candidates.length] as Node;
    if (node.skipUntil > 0) {
      node.skipUntil = now + SKIP_MS; // only this call finds out whether it has recovered
    }
    return node;
  }

  async #attempt(node: Node, path: string, body: string, call: Call): Promise<unknown> {
    const exchange = node.transport.send(path, body);
    let reply: Reply;
    try {
      reply = await this.#watch(node, exchange, call);
    } catch (cause) {
      call.signal?.throwIfAborted();
      if (cause instanceof DrosselError) {
        throw cause;
      }
      return new Failure(describe(cause), exchange.maybeSent(), { cause });
    }
    node.skipUntil = 0;
    return decode(node.url, reply);
  }

  /**
   * Waits for the reply, for one timeout. A call that may be in a queue waits longer, but only while
   * the node answers probes. Otherwise a stalled node would hold it for the whole of its wait.
   */
  async #watch(node: Node, exchange: Exchange, { maxWaitMs = 0, signal, isAbandoned }: Call): Promise<Reply> {
    const deadline = performance.now() + this.#timeoutMs + maxWaitMs;
    let pending = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const fail = (error: Error) => pending && exchange.abort(error);
    const expire = async () => {
      if (!pending) {
        return;
      }
      if (isAbandoned?.()) {
        fail(new DrosselError("cancelled", "the client has disconnected"));
      } else if (maxWaitMs === 0 || performance.now() >= deadline || !(await this.#isAlive(node))) {
        fail(new Error("timed out"));
      } else if (pending) {
        schedule(Math.min(this.#timeoutMs, deadline - performance.now()), 2);
      }
    };
    const schedule = (ms: number, steps: number) => {
      timer = setTimeout(steps > 1 ? () => schedule(ms - ms / steps, steps - 1) : expire, Math.max(ms / steps, 1));
    };
    schedule(this.#timeoutMs, STEPS);
    const onAbort = () => fail(new Error("aborted"));
    signal?.addEventListener("abort", onAbort);
    try {
      return await exchange.reply;
    } finally {
      pending = false;
      clearTimeout(timer);
      signal?.removeEventListener("abort", onAbort);
    }
  }

  #isAlive(node: Node): Promise<boolean> {
    return (node.probe ??= this.#watch(node, node.transport.send("/livez"), {})
      .then(({ status }) => status < 500, () => false)
      .finally(() => (node.probe = undefined)));
  }
}

function baseUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.username || url?.password) {
    throw new TypeError("drossel: a URL has credentials; use the option token instead");
  }
  if (!url || !/^https?:$/.test(url.protocol) || url.search || url.hash || text.includes(",")) {
    throw new TypeError(`drossel: urls has ${JSON.stringify(text)}, want one URL such as "http://127.0.0.1:7080"`);
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}

/** Returns the most specific text of a connection error. */
function describe(error: unknown): string {
  const { cause, message, code } = Object(error) as { cause?: unknown; message?: string; code?: string };
  return cause ? describe(cause) : message || code || String(error);
}

/** Returns the value of a reply or a Failure. It throws if the call itself is wrong. */
function decode(url: string, { status, text }: Reply): unknown {
  let value: { error?: ApiError } | undefined;
  try {
    value = JSON.parse(text);
  } catch {
    // A proxy has answered, and the status decides.
  }
  if (status === 200 && value && typeof value === "object") {
    return value;
  }
  const { code, message = `status ${status}`, reason } = value?.error ?? {};
  const refused = isRefusal({ code, message, reason });
  if (refused || status >= 500 || status === 408 || status === 429) {
    const field = TOO_OLD.exec(message)?.[1];
    const text = field ? `this version of Drossel lacks the field "${field}": upgrade the node` : message;
    return new Failure(text, !refused, { reason });
  }
  if (typeof code === "string") {
    throw new DrosselError(code, message, reason);
  }
  throw new DrosselError("bad_response", `${url} answered with status ${status}: is it the HTTP address of a node?`);
}
