// The field `http` of a decision that no node has made.

import type { HttpResponse } from "./decision.js";
import { DrosselError } from "./errors.js";
import { formatHeaders, type Report, seconds } from "./headers.js";
import type { HeaderStyle, HttpRequest } from "./request.js";

/** The styles in the order of their numbers in an admission. Two of one group set the same header. */
const GROUPS: Record<HeaderStyle, string> = {
  none: "none", "draft-11": "draft", "x-ratelimit": "x", "draft-07": "draft", "draft-06": "draft",
  github: "x", "envoy-draft-03": "x", openai: "openai", "draft-12": "draft",
};
const STYLES = Object.keys(GROUPS) as HeaderStyle[];

/** The refusals that are due to a key's usage, and how a response describes them. */
export const REASONS: Record<string, string> = {
  wait_too_long: "the wait would be too long",
  queue_full: "too many requests are waiting",
  kept_back: "the rest of the quota is reserved for higher tiers",
  banned: "a limit was exceeded, so requests are blocked for a while",
  out_of_credits: "the prepaid balance does not cover it",
  reserved: "requests in flight have reserved the rest of the budget",
  paused: "such requests are paused for a while",
};

/** A limit of an outer middleware, as in Go's nested.Summary. Nodes and clients read each other's. */
interface Admitted {
  p?: string;
  n?: string;
  u?: string;
  q?: number;
  r?: number;
  w?: number;
  t?: number;
  d?: number;
  f?: boolean;
  s?: boolean;
}

/** The values of Go's policy.DecidedBy whose decisions have the numbers of a limit. */
const OWNER = 1;
const BINDING = [OWNER, 2, 3, 4, 5, 10];

/** Encodes its admission on demand, because only a nested middleware reads it. */
class Admission implements HttpResponse {
  readonly headers: HttpResponse["headers"];
  readonly #encode: () => string;

  constructor(headers: HttpResponse["headers"], encode: () => string) {
    this.headers = headers;
    this.#encode = encode;
  }

  get admission(): string {
    return this.#encode();
  }
}

export class Responder {
  static #default: Responder | undefined;
  readonly #styles: readonly HeaderStyle[];
  readonly #outer: Admitted[];
  readonly #isReported: boolean;

  /** Throws if the request is invalid, so call it before anything is charged. */
  static of(request: HttpRequest): Responder {
    return request.styles || request.outer ? new Responder(request) : (Responder.#default ??= new Responder({}));
  }

  private constructor(request: HttpRequest) {
    const styles = request.styles ?? ["draft-11", "x-ratelimit"];
    const groups = new Set(styles.map((style) => GROUPS[style]));
    if (groups.size < styles.length || !styles.every((style) => STYLES.includes(style))) {
      throw mismatch(`http.styles: want some of ${STYLES.join(", ")}, of which no two set the same header`);
    }
    const outer = request.outer ? decodeAdmission(request.outer) : { styles: [], limits: [] };
    this.#outer = outer.limits;
    this.#isReported = styles.some((style) => style !== "none");
    this.#styles = this.#isReported
      ? [...styles, ...outer.styles.filter((style) => !groups.has(GROUPS[style]))]
      : outer.styles;
  }

  allow(policy: string, windows: Report[]): HttpResponse {
    const headers = this.#headers(windows);
    if (!this.#isReported && this.#outer.length === 0) {
      return { headers };
    }
    return new Admission(headers, () => this.#admission(policy, windows));
  }

  /** `windows` has all limits of the request, of which `r` has denied it. */
  deny(policy: string, r: Report, refusal?: string, denial?: string, windows = [r]): HttpResponse {
    let detail = refusal ? `The request is refused: ${REASONS[refusal]}.` : "The quota is used up for now.";
    if (r.retryAfter === undefined && refusal !== "out_of_credits") {
      detail = "The quota does not cover this request, and waiting does not help.";
    }
    const headers = {
      ...this.#headers(windows.map((each) => (refusal && each === r ? { ...r, remaining: 0 } : each))),
      ...(r.retryAfter !== undefined && { "Retry-After": String(seconds(r.retryAfter)) }),
      ...(denial && { "X-Ratelimit-Denial": denial }),
      "Content-Type": "application/problem+json",
      "Cache-Control": "no-store",
    };
    const type = "https://iana.org/assignments/http-problem-types#quota-exceeded";
    const violated = [shownName(policy, r.name)];
    const body = { type, title: "Too many requests", status: 429, detail, "violated-policies": violated, refusal, denial };
    return { status: 429, headers, body: JSON.stringify(body) };
  }

  #admission(policy: string, windows: Report[]): string {
    const own = windows.map((r) => (
      { p: policy, n: r.name, u: r.unit, q: r.limit, r: r.remaining, w: r.window, t: r.resetAfter, d: OWNER, f: r.refills }
    ));
    return encodeAdmission(this.#styles, this.#isReported ? [...this.#outer, ...own] : this.#outer);
  }

  #headers(own: Report[]): Record<string, string> {
    if (this.#isReported && this.#outer.length === 0) {
      return formatHeaders(this.#styles, own);
    }
    const outer = this.#outer.filter(({ d = 0, n, q }) => BINDING.includes(d) && (n || q)).map(toReport);
    const headers = formatHeaders(this.#styles, this.#isReported ? [...outer, ...own] : outer);
    return this.#outer.some(({ s }) => s) ? { ...headers, "X-RateLimit-Shadow": "denied" } : headers;
  }
}

/** Is Go's policy.ShownLimitName: the user's name of a limit in code takes the place of "inline". */
function shownName(policy: string, name: string): string {
  return policy ? name.replace(/^inline(?=-|$)/, () => policy) : name;
}

function toReport({ p, n, u = "", q = 0, r = 0, w = 0, t = 0, f = false }: Admitted): Report {
  return { allowed: true, name: n ?? p ?? "default", unit: u, limit: q, remaining: r, window: w, resetAfter: t, refills: f };
}

function encodeAdmission(styles: readonly HeaderStyle[], limits: Admitted[]): string {
  const numbers = btoa(String.fromCharCode(...styles.map((style) => STYLES.indexOf(style))));
  const json = JSON.stringify({ s: numbers, l: limits }, (_, value: unknown) => value || undefined);
  const ascii = json.replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return btoa(ascii).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

function decodeAdmission(text: string): { styles: HeaderStyle[]; limits: Admitted[] } {
  const bytes = (base64: string): Uint8Array => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
  try {
    const json = new TextDecoder().decode(bytes(text.replaceAll("-", "+").replaceAll("_", "/")));
    const { s, l } = JSON.parse(json) as { s: string; l: Admitted[] };
    return { styles: [...bytes(s)].flatMap((number) => STYLES[number] ?? []), limits: [...l] };
  } catch {
    throw mismatch("http.outer: want the http.admission of an earlier response");
  }
}

function mismatch(message: string): DrosselError {
  return new DrosselError("invalid_argument", `invalid request: ${message}`, "mismatch");
}
