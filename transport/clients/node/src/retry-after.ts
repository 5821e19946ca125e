// How providers say how long to wait. The Go and Python wrappers read the same headers.

/** Pairs of headers, in which * is `remaining` and `reset`. */
const RESETS = [
  "x-ratelimit-*", "ratelimit-*", "x-rate-limit-*", "x-ratelimit-*-requests", "x-ratelimit-*-tokens",
  "x-ratelimit-requests-*", "x-ratelimit-complexity-*", "anthropic-ratelimit-requests-*", "anthropic-ratelimit-tokens-*",
  "anthropic-ratelimit-input-tokens-*", "anthropic-ratelimit-output-tokens-*",
];

export const UNIT_MS: Record<string, number> = { ms: 1, s: 1e3, m: 6e4, min: 6e4, h: 36e5, d: 864e5 };

/** Returns the milliseconds for which a response asks its client to pause, if it does. */
export function requestedPause({ status, headers }: Response): number | undefined {
  if (![429, 503, 403].includes(status)) {
    return undefined;
  }
  const get = (name: string) => headers.get(name) ?? "";
  const now = date(get("date")) ?? Date.now(); // dates are by the provider's clock
  const stated = [
    ...["retry-after-ms", "x-ms-retry-after-ms"].map((name) => number(get(name), 1)),
    ...["retry-after", "x-ratelimit-reset-after", "x-ratelimit-retry-after"].map((name) => wait(get(name), now)),
  ];
  const resets = RESETS.map((pair) => {
    const remaining = get(pair.replace("*", "remaining"));
    const isExhausted = remaining === "" ? status === 429 : number(remaining, 1) === 0;
    return isExhausted ? reset(get(pair.replace("*", "reset")), now) : undefined;
  });
  return stated.find((ms) => ms !== undefined) ?? longest(exhausted(get("ratelimit"))) ?? longest(resets);
}

function longest(waits: (number | undefined)[]): number | undefined {
  return waits.reduce((most, ms) => (ms === undefined ? most : Math.max(most ?? 0, ms)), undefined);
}

/** Returns the waits of the exhausted limits in a RateLimit header, in drafts 07 to 12. */
function exhausted(field: string): (number | undefined)[] {
  const bare = field.replace(/"(\\.|[^"\\])*"/g, "");
  return (bare.includes("remaining=") ? [bare] : bare.split(","))
    .filter((item) => /\b(r|a|remaining)=0+\b/.test(item))
    .map((item) => number(/\b(?:t|w|reset)=(\d+)/.exec(item)?.[1] ?? "", 1000));
}

function number(text: string, unitMs: number): number | undefined {
  return /^\d+(\.\d*)?$/.test(text) ? Number(text) * unitMs : undefined;
}

// Date.parse alone would also accept "-5", and read a date without a zone as local time.
function date(text: string): number | undefined {
  const at = /\d:\d\d/.test(text) ? Date.parse(text.replace(/ \d{4}$/, "$& GMT")) : NaN;
  return Number.isNaN(at) ? undefined : at;
}

/** Parses seconds, a duration such as 6m0s, or a date. */
function wait(text: string, now: number): number | undefined {
  if (/^(\d+(\.\d+)?(ms|s|m|h))+$/.test(text)) {
    const parts = [...text.matchAll(/([\d.]+)([a-z]+)/g)];
    return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (UNIT_MS[unit] ?? 0), 0);
  }
  const at = date(text);
  return at === undefined ? number(text, 1000) : Math.max(at - now, 0);
}

/** Is like `wait`, but a large number is Unix time in seconds or milliseconds. */
function reset(text: string, now: number): number | undefined {
  const n = number(text, 1) ?? 0;
  return n < 1e8 ? wait(text, now) : Math.max((n < 1e11 ? n * 1000 : n) - now, 0);
}
