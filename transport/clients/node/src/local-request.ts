// Validates a call for the local limiter, with the error codes of a node.

import { addressKey } from "./address.js";
import { capacityOf, type Limit, refills, windowOf } from "./counters.js";
import { asError, DrosselError } from "./errors.js";
import { checkNames } from "./options.js";
import type { Body } from "./request.js";
import { classOf, parseRateAndQuota, windowName } from "./windows.js";

const MAX_NAME_BYTES = 128;
const MAX_KEY_BYTES = 4096;
const MAX_PARTS = 16;
const MAX_PARSED = 256;

/** One window of a limit in code, with what all its decisions have in common. */
export interface RateWindow {
  limit: Limit;
  name: string;
  periodClass: number;
  capacity: number;
  /** How long the capacity takes to refill, in nanoseconds. */
  refillTime: number;
  refills: boolean;
}

/** Recent limits by their texts. Parsing one takes longer than the rest of a check. */
const parsed = new Map<string | undefined, Body["limit"] & { windows: readonly RateWindow[] }>();

/** With `isMistake`, a middleware responds with 500 instead of blaming its client. */
export function invalid(message: string, isMistake = false): DrosselError {
  return new DrosselError("invalid_argument", `invalid request: ${message}`, isMistake ? "mismatch" : undefined);
}

/** Returns the windows of a call: those of its rate, shortest first, and then its quota. */
export function windowsOf({ limit = {}, http }: Body): readonly RateWindow[] {
  try {
    checkNames(limit, ["rate", "burst", "quota"]);
    const { rate, burst, quota } = limit;
    const texts = quota === undefined ? rate : `${rate} ${quota}`;
    const known = parsed.get(texts);
    if (known && known.rate === rate && known.burst === burst && known.quota === quota) {
      return known.windows;
    }
    const windows = parseLimit(limit);
    if (parsed.size >= MAX_PARSED) {
      parsed.clear();
    }
    parsed.set(texts, { rate, burst, quota, windows });
    return windows;
  } catch (error) {
    throw invalid(`limit: ${asError(error).message}`, http !== undefined);
  }
}

function parseLimit(given: NonNullable<Body["limit"]>): RateWindow[] {
  const [{ algorithm, count, period }, ...longer] = parseRateAndQuota(given);
  if (algorithm === "quota" && given.burst !== undefined) {
    throw new TypeError("burst needs a rate");
  }
  const burst = BigInt(given.burst ?? count);
  if (burst < 0n || burst > 2n ** 53n || (algorithm === "sliding" && burst !== count)) {
    throw new RangeError(`burst is ${burst}, want 0 to 2^53, and none for a sliding window`);
  }
  const limits = [{ algorithm, count, period, burst }, ...longer.map((window) => ({ ...window, burst: window.count }))];
  return limits.map((limit) => ({
    limit,
    name: windowName(limit, limits.length === 1),
    periodClass: classOf(limit),
    capacity: Number(capacityOf(limit)),
    refillTime: Number(windowOf(limit)),
    refills: refills(limit) && windowOf(limit) > 0n,
  }));
}

export function costOf({ cost = 0, costs }: Body): bigint {
  if (cost === 0 && !costs) {
    return 1n;
  }
  const { requests = cost || 1, ...others } = costs ?? {};
  if (Object.keys(others).length > 0) {
    throw invalid(`costs has ${Object.keys(others).join(", ")}, but a rate in code counts only requests`, true);
  }
  if (requests < 1 || (cost !== 0 && cost !== requests)) {
    throw invalid("want a cost of at least 1, in either cost or costs");
  }
  return BigInt(requests);
}

/** Returns the name followed by the parts of the key, and the client's address if that is the key. */
export function keyOf({ policy = "", key, parts, attributes, http }: Body): { path: string[]; address?: string } {
  if (!policy || exceeds(policy, MAX_NAME_BYTES)) {
    throw invalid(`want a policy name of 1 to ${MAX_NAME_BYTES} bytes: it is the key's namespace`);
  }
  const given = key === undefined ? parts : [key];
  if (given) {
    if (given.length > MAX_PARTS || exceeds(given.join(""), MAX_KEY_BYTES)) {
      throw invalid(`want a key of at most ${MAX_PARTS} parts and ${MAX_KEY_BYTES} bytes: hash longer keys`);
    }
    return { path: [policy, ...given] };
  }
  if (http?.ip === undefined || attributes) {
    throw invalid("no key: a rate in code needs one");
  }
  const address = addressKey(http.ip);
  if (!address) {
    throw invalid("http.ip is not an IP address: give the middleware a key, or configure your trusted proxies", true);
  }
  return { path: [policy, address], address };
}

function exceeds(text: string, bytes: number): boolean {
  return text.length * 3 > bytes && new TextEncoder().encode(text).length > bytes;
}
