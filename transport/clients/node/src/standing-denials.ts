// Keeps a denied request denied while no node decides. outages.json has the rules, for all clients.

import { addressKey } from "./address.js";
import type { Decision } from "./decision.js";
import { ExpiringMap } from "./expiring-map.js";
import type { Amounts, Body, Encoded } from "./request.js";
import { REASONS, Responder } from "./responder.js";

const MAX_AGE_MS = 600_000;
const MAX_PER_SUBJECT = 16;

// Estimates of memory, in bytes.
const MAX_SIZE = 32 << 20;
const ENTRY_SIZE = 1200;

const DECIDERS = ["owner", "lease", "deny_lease", "redis", "sample"];

interface Entry {
  /** What policies can match on, apart from the subject. */
  route: string;
  costs: Amounts;
  /** The values by which a reset may name the key. */
  names: string[];
  decision: Decision;
  at: number;
  until: number;
}

/** Reports whether a rate, quota, ban or pause has denied a request. A concurrency limit has no window. */
export function isStanding({ allowed, decidedBy, refusal, windowMs, never }: Decision): boolean {
  if (allowed || !DECIDERS.includes(decidedBy) || (refusal && !REASONS[refusal])) {
    return false;
  }
  return windowMs > 0 || never || refusal === "banned" || refusal === "paused";
}

export class StandingDenials {
  readonly #bySubject = new ExpiringMap<Entry[]>(MAX_SIZE);

  /** Records the decision of a node. */
  note(call: Encoded, decision: Decision, now: number): void {
    const known = this.#bySubject.isEmpty ? undefined : this.#bySubject.get(call.subject);
    const matters = decision.allowed ? known !== undefined : isStanding(decision);
    if (decision.degraded || !matters) {
      return;
    }
    const body = JSON.parse(call.body) as Body;
    const route = routeOf(body);
    const costs = costsOf(body);
    const isReplaced = (entry: Entry): boolean =>
      entry.route === route && (decision.allowed || (covers(entry.costs, costs) && covers(costs, entry.costs)));
    const entries = (known ?? []).filter((entry) => entry.until > now && !isReplaced(entry));
    if (!decision.allowed) {
      const until = now + Math.min(decision.retryAfterMs ?? Infinity, MAX_AGE_MS);
      const names = namesOf(body).concat(Object.values(decision.identity ?? {}));
      const kept = { ...decision, http: undefined };
      delete kept.limits; // they would be stale
      entries.push({ route, costs, names, decision: kept, at: now, until });
    }
    this.#store(call.subject, entries.slice(-MAX_PER_SUBJECT), now);
  }

  /** Returns the denial that still applies to a call, with the times that are left. */
  get(call: Encoded, now: number): Decision | undefined {
    const entries = this.#bySubject.get(call.subject);
    if (!entries) {
      return undefined;
    }
    const body = JSON.parse(call.body) as Body;
    const route = routeOf(body);
    const costs = costsOf(body);
    const [longest] = entries
      .filter((entry) => entry.until > now && entry.route === route && covers(entry.costs, costs))
      .sort((a, b) => b.until - a.until);
    return longest && repeat(longest.decision, Math.floor(now - longest.at), body);
  }

  forget(subject: string): void {
    this.#bySubject.delete(subject);
  }

  /** Ends the denials that a reset may lift. Only a node knows which attributes make up a policy's key. */
  reset(call: Encoded): void {
    const body = JSON.parse(call.body) as Body;
    const wanted = namesOf(body);
    const isLifted = ({ decision, names }: Entry): boolean =>
      decision.policy === body.policy && wanted.every((name) => names.includes(name));
    this.forget(call.subject);
    this.#bySubject.deleteIf((entries) => entries.some(isLifted));
  }

  #store(subject: string, entries: Entry[], now: number): void {
    if (entries.length === 0) {
      this.forget(subject);
      return;
    }
    const size = entries.reduce((sum, { route }) => sum + ENTRY_SIZE + 4 * (subject.length + route.length), 0);
    this.#bySubject.set(subject, entries, size, Math.max(...entries.map(({ until }) => until)), now);
  }
}

function routeOf({ http }: Body): string {
  return JSON.stringify([http?.method, http?.host, http?.path?.split("?", 1)[0], http?.ip]);
}

function costsOf({ cost, costs, known }: Body): Amounts {
  return { requests: cost || 1, ...known, ...costs };
}

function namesOf({ key, parts = [], attributes = {}, http }: Body): string[] {
  const names = [key, ...parts, ...Object.values(attributes), http?.ip, http?.ip && addressKey(http.ip)];
  return names.filter((name) => name !== undefined);
}

function covers(denied: Amounts, asked: Amounts): boolean {
  return Object.entries(denied).every(([unit, amount]) => (asked[unit] ?? 0) >= amount);
}

function repeat(d: Decision, ageMs: number, body: Body): Decision {
  const retryAfterMs = d.retryAfterMs && d.retryAfterMs - ageMs;
  const resetAfterMs = Math.max(d.resetAfterMs - ageMs, 0);
  const report = {
    ...d,
    name: d.limitName || d.policy,
    window: d.windowMs * 1e6,
    resetAfter: resetAfterMs * 1e6,
    retryAfter: retryAfterMs && retryAfterMs * 1e6,
    refills: false,
  };
  const http = body.http && Responder.of(body.http).deny(d.policy, report, d.refusal, d.denial);
  return { ...d, degraded: true, retryAfterMs, resetAfterMs, waitedMs: 0, http };
}
