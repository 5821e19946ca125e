// The grammar of limits in code. That of rates is Go's policy.ParseInlineRate, and rates.json tests both.
// That of quotas is policy.ParseQuota, and local.json tests both.

import type { Limit } from "./counters.js";

const SECOND = 1_000_000_000n;
const UNITS = new Map(
  Object.entries({
    "week weeks w wk wks": 604_800n * SECOND,
    "d day days": 86_400n * SECOND,
    "h hour hours hr hrs": 3600n * SECOND,
    "min minute minutes mins m": 60n * SECOND,
    "s second seconds sec secs": SECOND,
    "ms millisecond milliseconds msec msecs": 1_000_000n,
    "us microsecond microseconds \u00b5s \u03bcs": 1000n,
    "ns nanosecond nanoseconds": 1n,
  }).flatMap(([names, ns]) => names.split(" ").map((name) => [name, ns] as const)),
);

/** The periods of quotas, by the length of their longest windows. */
export const CALENDARS = new Map(
  Object.entries({ minute: 60n, hour: 3600n, day: 86_400n, week: 604_800n, month: 31n * 86_400n, year: 366n * 86_400n })
    .map(([name, seconds]) => [seconds * SECOND, name]),
);

const SCALES: Record<string, bigint> = { k: 1000n, M: 1_000_000n };

const RATE = /^ ?(0|[1-9](?:_?\d){0,15})([kM]?)(?: ?\/ ?| per )(\S+(?: \S+)??)(?: (sliding|paced))? ?$/;
const PERIOD = /^([1-9]\d{0,18})? ?(\D+)$/;
const GO_DURATION = new RegExp(
  "^(?:Nh)?(?:Nm)?(?:N(?:\\.(\\d{0,8}[1-9]))?([mu\u00b5\u03bc]?s))?$".replaceAll("N", "(0|[1-9]\\d{0,18})"),
);

/** Parses one window, such as "5/min", "50k per day", "5/1m30s" or "17/3s sliding". It throws a TypeError otherwise. */
export function parseExactRate(text: unknown, what = "rate"): Omit<Limit, "burst"> {
  const { count, period, algorithm } = split(text);
  const ns = simplePeriod(period) || goDuration(period);
  if (ns === 0n || ns >= 2n ** 63n || count > 2n ** 53n) {
    const shown = show(text);
    throw new TypeError(
      `drossel: ${what} is ${shown}, want one rate such as "5/min" or "50k/12h": a whole number per ms, s, min, h, d or week` +
        advice(shown),
    );
  }
  return { count, period: ns, algorithm: algorithm as Limit["algorithm"] };
}

/** Parses a quota such as "1000/month" or "50 per day". It throws a TypeError otherwise. */
export function parseQuota(text: unknown, what = "quota"): Omit<Limit, "burst"> {
  const { count, period, algorithm } = split(text);
  const unit = unitName(period);
  const [ns] = [...CALENDARS].find(([each, name]) => unit === name || unit === `${name}s` || UNITS.get(unit) === each) ?? [];
  if (ns === undefined || algorithm || count > 2n ** 53n) {
    throw new TypeError(
      `drossel: ${what} is ${show(text)}, want one quota such as "1000/month": a whole number per minute, hour, day, week, month or year`,
    );
  }
  return { count, period: ns, algorithm: "quota" };
}

/** Returns the parts of a rate or quota. The period is empty if the text is neither. */
function split(text: unknown): { count: bigint; period: string; algorithm: string | undefined } {
  const found = typeof text === "string" ? RATE.exec(text.replace(/ +/g, " ")) : null;
  const [, digits = "0", scale = "", period = "", algorithm] = found ?? [];
  return { count: BigInt(digits.replaceAll("_", "")) * (SCALES[scale] ?? 1n), period, algorithm };
}

function show(text: unknown): string {
  return typeof text === "string" ? JSON.stringify(text.slice(0, 80)) : `of type ${typeof text}`;
}

/** Returns what to write instead of another library's spelling, or "". */
function advice(text: string): string {
  if (/month|year/i.test(text)) {
    return '; for a calendar month or year, write quota instead of rate, as in quota: "1000/month"';
  }
  return text.split(/\/| per /).length > 2 ? '; separate several windows with semicolons, as in "5/min; 100/d"' : "";
}

/** Lowers the first letter of a unit. "M" stays, and is no unit, because it could mean minute or month. */
function unitName(unit: string): string {
  return unit.replace(/^(?!M$)[A-Z]/, (letter) => letter.toLowerCase());
}

/** Returns the nanoseconds of a period such as "10min", or 0. */
function simplePeriod(text: string): bigint {
  const [, number = "1", unit = ""] = PERIOD.exec(text) ?? [];
  return BigInt(number) * (UNITS.get(unitName(unit)) ?? 0n);
}

/** Returns the nanoseconds of a period such as "1m0s" or "1.5s", or 0. */
function goDuration(text: string): bigint {
  const [, hours = "0", minutes = "0", whole = "0", fraction = "", unit = "s"] = GO_DURATION.exec(text) ?? [];
  const lastDigit = (UNITS.get(unit) ?? 0n) / 10n ** BigInt(fraction.length);
  if (lastDigit === 0n) {
    return 0n;
  }
  return (BigInt(hours) * 60n + BigInt(minutes)) * 60n * SECOND + BigInt(whole + fraction) * lastDigit;
}
