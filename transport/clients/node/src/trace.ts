// Reads the trace context of OpenTelemetry, whose instrumentation does not see this client's sockets.
//
// @opentelemetry/api publishes the SDK's parts on globalThis, so that all its copies in a process share them.
// Reading them there needs no import, which bundlers would have to resolve.

const API = Symbol.for("opentelemetry.js.api.1");
const SPAN = Symbol.for("OpenTelemetry Context Key SPAN");
const SAMPLED = 1;

/** The headers that nodes read. Others could change the meaning of a request, or reveal baggage. */
const NAMES = new Set([
  "traceparent", "tracestate",
  "b3", "x-b3-traceid", "x-b3-spanid", "x-b3-parentspanid", "x-b3-sampled", "x-b3-flags",
  "uber-trace-id", "x-amzn-trace-id", "ot-tracer-traceid", "ot-tracer-spanid", "ot-tracer-sampled",
]);

/** Values are written to the socket as they are, and may come from the service's own clients. */
const VALUE = /^[ -~]{1,1024}$/;

type Carrier = Record<string, string>;

interface Context {
  getValue(key: symbol): { spanContext(): { traceFlags: number } } | undefined;
}

interface Setter {
  set(carrier: Carrier, name: string, value: unknown): void;
}

interface Registry {
  context?: { active(): Context };
  propagation?: { inject(context: Context, carrier: Carrier, setter: Setter): void };
}

export interface Trace {
  /** Lines of an HTTP request, each with its line break. */
  headers: string;
  isSampled: boolean;
}

const setter: Setter = {
  set(carrier: Carrier, name: string, value: unknown): void {
    carrier[name] = String(value);
  },
};

/** Returns the context of the active span, if there is one. It never throws. */
export function activeTrace(): Trace | undefined {
  const registry = (globalThis as { [API]?: Registry })[API];
  if (!registry) {
    return undefined;
  }
  try {
    const context = registry.context?.active();
    const span = context?.getValue(SPAN);
    if (!context || !span) {
      return undefined;
    }
    const carrier: Carrier = {};
    registry.propagation?.inject(context, carrier, setter);
    const headers = linesOf(carrier);
    return headers ? { headers, isSampled: (span.spanContext().traceFlags & SAMPLED) !== 0 } : undefined;
  } catch {
    return undefined; // a faulty propagator must not fail the check
  }
}

function linesOf(carrier: Carrier): string {
  let lines = "";
  for (const [given, value] of Object.entries(carrier)) {
    const name = given.toLowerCase();
    if (NAMES.has(name) && typeof value === "string" && VALUE.test(value)) {
      lines += `${name}: ${value}\r\n`;
    }
  }
  return lines;
}
