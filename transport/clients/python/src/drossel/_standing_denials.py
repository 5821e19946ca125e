"""Keeps a denied request denied while no node decides. outages.json has the rules, for all clients."""

import json
import math
from dataclasses import astuple, replace
from typing import NamedTuple

from ._address import address_key
from ._decision import Decision, HttpResponse
from ._headers import Report
from ._recent import Recent
from ._request import Amounts, Call, Json
from ._responder import REASONS, Responder
from ._runtime import process_lock

_MAX_AGE = 600.0
_MAX_PER_SUBJECT = 16

# Estimates of memory, in bytes.
MAX_SIZE = 32 << 20
_ENTRY_SIZE = 1400

_DECIDERS = ("owner", "lease", "deny_lease", "redis", "sample")


class _Entry(NamedTuple):
    variant: str  # what selects the limits, apart from the subject
    costs: Amounts
    names: tuple[str, ...]  # the values by which a reset may name the key
    decision: Decision
    at: float
    until: float

    def stands(self, now: float) -> bool:
        return self.at - _MAX_AGE < now < self.until  # the clock steps back after a test has frozen it

    def covers(self, variant: str, costs: Amounts) -> bool:
        return variant == self.variant and all(costs.get(unit, 0) >= amount for unit, amount in self.costs.items())


def is_standing(d: Decision) -> bool:
    """Reports whether a rate, quota, ban or pause has denied a request. A concurrency limit has no window."""
    if d.allowed or d.decided_by not in _DECIDERS or (d.refusal and d.refusal not in REASONS):
        return False
    return d.window > 0 or d.never or d.refusal in ("banned", "paused")


class StandingDenials:
    def __init__(self) -> None:
        self._by_subject: Recent[list[_Entry]] = Recent(MAX_SIZE)
        self._lock = process_lock()

    def note(self, call: Call, decision: Decision, now: float) -> None:
        """Records the decision of a node."""
        matters = self._by_subject.get(call.subject) if decision.allowed else is_standing(decision)
        if decision.degraded or not matters:
            return
        body = call.fields
        variant = _variant_of(body)
        costs = _costs_of(body)

        def is_replaced(entry: _Entry) -> bool:
            return entry.variant == variant and (decision.allowed or entry.costs == costs)

        with self._lock.get():
            known = self._by_subject.get(call.subject) or []
            entries = [entry for entry in known if entry.stands(now) and not is_replaced(entry)]
            if not decision.allowed:
                until = now + (_MAX_AGE if decision.retry_after is None else min(decision.retry_after, _MAX_AGE))
                names = _names_of(body) + (astuple(decision.identity) if decision.identity else ())
                entries.append(_Entry(variant, costs, names, replace(decision, http=None, limits=None), now, until))
            self._store(call.subject, entries[-_MAX_PER_SUBJECT:])

    def get(self, call: Call, now: float) -> Decision | None:
        """Returns the denial that still applies to a call, with the times that are left."""
        with self._lock.get():
            entries = self._by_subject.get(call.subject)
        if not entries:
            return None
        body = call.fields
        variant = _variant_of(body)
        costs = _costs_of(body)
        covering = [entry for entry in entries if entry.stands(now) and entry.covers(variant, costs)]
        longest = max(covering, key=lambda entry: entry.until, default=None)
        return _repeat(longest.decision, now - longest.at, body) if longest else None

    def forget(self, subject: str) -> None:
        with self._lock.get():
            self._by_subject.delete(subject)

    def reset(self, call: Call) -> None:
        """Ends the denials that a reset may lift. Only a node knows which attributes make up a policy's key."""
        body = call.fields
        policy = body.get("policy")
        wanted = set(_names_of(body))

        def is_lifted(entries: list[_Entry]) -> bool:
            return any(entry.decision.policy == policy and wanted.issubset(entry.names) for entry in entries)

        with self._lock.get():
            self._by_subject.delete(call.subject)
            self._by_subject.delete_if(is_lifted)

    def _store(self, subject: str, entries: list[_Entry]) -> None:
        if entries:
            size = sum(_ENTRY_SIZE + 4 * len(subject) + len(entry.variant) for entry in entries)
            self._by_subject.set(subject, entries, size)
        else:
            self._by_subject.delete(subject)


def _variant_of(body: Json) -> str:
    http = body.get("http", {})
    return json.dumps([body.get("limit"), *map(http.get, ("method", "host", "path", "ip"))], sort_keys=True)


def _costs_of(body: Json) -> Amounts:
    return {"requests": body.get("cost") or 1, **body.get("known", {}), **body.get("costs", {})}


def _names_of(body: Json) -> tuple[str, ...]:
    ip = body.get("http", {}).get("ip")
    names = [body.get("key"), *body.get("parts", ()), *body.get("attributes", {}).values(), ip, ip and address_key(ip)]
    return tuple(name for name in names if name is not None)


def _repeat(d: Decision, age: float, body: Json) -> Decision:
    retry_after = None if d.retry_after is None else d.retry_after - age
    reset_after = max(d.reset_after - age, 0)
    http = None
    if "http" in body:
        report = Report(
            allowed=False,
            name=d.limit_name or d.policy,
            unit=d.unit,
            limit=d.limit,
            remaining=d.remaining,
            window=round(d.window * 1e9),
            reset_after=round(reset_after * 1e9),
            retry_after=None if retry_after is None else math.ceil(retry_after * 1e9),
        )
        http = HttpResponse(**Responder(body["http"]).deny(d.policy, report, d.refusal, d.denial))
    return replace(d, degraded=True, retry_after=retry_after, reset_after=reset_after, waited=0.0, http=http)
