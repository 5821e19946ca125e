"""Counts limits in code in this process. It answers calls of the HTTP API as a node does: see local.json."""

import json
import time
from datetime import UTC, datetime
from math import inf
from typing import NamedTuple

from ._cluster import IsAbandoned, Request
from ._counters import Counter, counter_for
from ._errors import DrosselError, invalid, logger
from ._expiring import Expiring, Key
from ._headers import Report
from ._local_request import Window, cost_of, key_of, limits_of
from ._quota import Quota
from ._request import Call, Json
from ._responder import Responder
from ._runtime import process_lock
from ._windows import LAST_CLASS

# Estimates of memory, in bytes.
MAX_SIZE = 64 << 20
_KEY_SIZE = 750
_RECORD_SIZE = 110

_FULL_WARNING = (
    "drossel: the local counts have filled their %d MiB, so the keys that have been idle longest start afresh; "
    "use a daemon for this many keys"
)

_MAX_PAUSE = 3600 * 10**9
_MAX_DURATION = 2**63 - 1
_MAX_IDLE_TIME = 365 * 86_400 * 10**9


class _Clock:
    """Follows the wall clock forwards, because that is what tests move, and never goes back. It needs a lock."""

    def __init__(self) -> None:
        self._wall = 0
        self._monotonic = 0
        self._now = 0

    def now(self) -> int:
        wall = (time.time_ns() + 500) // 1000 * 1000  # freezegun computes it from a float
        monotonic = time.monotonic_ns()
        if wall > self._wall:
            self._now += wall - self._wall
        elif 0 < monotonic - self._monotonic < _MAX_IDLE_TIME:  # freezegun makes this clock jump by decades
            self._now += monotonic - self._monotonic
        self._wall = wall
        self._monotonic = monotonic
        return self._now


class _Usage:
    """The state of a key in one window."""

    __slots__ = ("counter", "key", "paused_until", "window")

    def __init__(self, key: Key, window: Window, now: int, known: _Usage | None) -> None:
        self.key = key
        self.window = window
        self.counter: Counter
        if known or window.limit.algorithm != "quota":
            self.counter = counter_for(window.limit, now, known.counter if known else None)
        else:
            self.counter = Quota(window.limit, now)
        self.paused_until: int = known.paused_until if known else 0

    def pause(self, now: int, duration: int) -> None:
        if not 0 < duration <= _MAX_PAUSE:
            raise invalid("want a duration above 0 and of at most an hour; a reset lifts a pause")
        self.paused_until = max(self.paused_until, now + duration)

    def fits(self, now: int, cost: int) -> bool:
        return self.paused_until <= now and self.counter.retry_after(cost) == 0

    def expires_at(self, now: int) -> float:
        """Returns when it equals the usage of a new key."""
        refill = self.counter.reset_after()
        if not refill and self.counter.used():
            return inf  # the rate is 0
        return max(now + refill, self.paused_until)

    def decide(self, now: int, cost: int, check_only: bool) -> _Verdict:
        name, _, limit, capacity, span, refills = self.window
        counter = self.counter
        paused = max(self.paused_until - now, 0)
        retry_after = counter.retry_after(cost)
        allowed = retry_after == 0 and not paused
        wait = counter.reset_after() if allowed and limit.algorithm == "paced" else 0
        if allowed and not check_only:
            counter.charge(cost)
        report = Report(
            allowed,
            name,
            "requests",
            capacity,
            0 if paused else counter.remaining(),
            min(span, _MAX_DURATION),
            min(max(counter.reset_after(), paused), _MAX_DURATION),
            None if allowed or retry_after is None else min(max(retry_after, paused), _MAX_DURATION),
            refills,
        )
        return _Verdict(report, wait, "paused" if paused else None)

    def describe(self, policy: str) -> Json:
        """Returns an item of a look's `limits`."""
        used = self.counter.used()
        reset_after = min(self.counter.reset_after(), _MAX_DURATION)
        renews = (time.time_ns() + reset_after + 10**9 // 2) // 10**9 if reset_after else None
        if isinstance(self.counter, Quota):
            renews = self.counter.end // 10**9
        return {
            "policy": policy,
            "name": self.window.name,
            "unit": "requests",
            "limit": self.window.capacity,
            "used": used,
            "reserved": 0,
            "remaining": max(self.window.capacity - used, 0),
            "renews": datetime.fromtimestamp(renews, UTC).isoformat() if renews else None,
        }


class _Verdict(NamedTuple):
    report: Report
    wait: int
    refusal: str | None

    def rank(self) -> float:
        """Ranks first the denial with the longest wait, and then the window with the least room."""
        return self.report.remaining if self.report.allowed else -(self.report.retry_after or inf)


class LocalLimiter:
    """The Transport of a client without daemons. All threads and event loops share its counts."""

    def __init__(self) -> None:
        self._usage: Expiring[_Usage] = Expiring(MAX_SIZE)
        self._clock = _Clock()
        self._lock = process_lock()

    async def decide(self, path: str, call: Call, is_abandoned: IsAbandoned) -> Json:
        return self.answer(path, call.fields)

    async def update(self, request: Request) -> Json:
        return self.answer(request.path, request.body)

    def close(self) -> None:
        self._usage = Expiring(MAX_SIZE)

    def answer(self, route: str, call: Json | bytes) -> Json:
        body: Json = json.loads(call) if isinstance(call, bytes) else call
        # Only a policy has named limits.
        is_in_code = (body.get("inline") or not body.get("name")) if route == "/v1/reset" else "limit" in body
        if route == "/v1/reserve" or not is_in_code:
            raise DrosselError(
                "not_found",
                "policies and reservations need a daemon, but this client is local: "
                "pass a rate or quota in code, or replace the option local with urls",
                "no_policies",
            )
        if body.get("request_id"):
            raise invalid("a rate in code takes no request_id: omit it, or use a policy at a daemon")
        path, address = key_of(body)
        if route == "/v1/reset":
            self._reset(path)
            return {}
        responder = Responder(body["http"]) if "http" in body else None
        verdicts, limits = self._apply(route, path, body)
        answer = _to_answer(body["policy"], verdicts, responder, address) if verdicts else {}
        if limits:
            answer["limits"] = limits
        return answer

    def _apply(self, route: str, path: list[str], body: Json) -> tuple[list[_Verdict], list[Json] | None]:
        """Returns the verdicts of a check, and the `limits` of a look."""
        windows = limits_of(body)
        cost = cost_of(body)
        usages = []
        verdicts = []
        limits = None
        with self._lock.get():
            now = self._clock.now()
            for window in windows:
                key = (window.period_class, *path)
                usages.append(_Usage(key, window, now, self._usage.get(key)))
            if route == "/v1/pause":
                usages[0].pause(now, _nanoseconds(body["duration"]))
            elif body.get("refund"):
                for usage in usages:
                    usage.counter.refund(cost, now - _nanoseconds(body.get("ago", "0ms")))
            else:
                check_only = body.get("check_only") or body.get("cost") == 0
                if check_only and "http" not in body:
                    limits = [usage.describe(body["policy"]) for usage in usages]
                if len(usages) > 1 and not all(usage.fits(now, cost) for usage in usages):
                    check_only = True  # all windows are charged, or none
                for usage in usages:
                    verdicts.append(usage.decide(now, cost, check_only))
            for usage in usages:
                self._store(usage, len("".join(path)), now)
        return verdicts, limits

    def _store(self, usage: _Usage, key_length: int, now: int) -> None:
        size = _KEY_SIZE + key_length + _RECORD_SIZE * len(usage.counter.records)
        had_evicted = self._usage.has_evicted
        self._usage.set(usage.key, usage, size, now, usage.expires_at(now))
        if self._usage.has_evicted and not had_evicted:
            logger.warning(_FULL_WARNING, MAX_SIZE >> 20)

    def _reset(self, path: list[str]) -> None:
        turns = [*path[:-1], f"{path[-1]} (turns)"]  # the pacer of outgoing calls
        with self._lock.get():
            for period_class in range(LAST_CLASS + 1):
                self._usage.delete((period_class, *path))
                self._usage.delete((period_class, *turns))


def _nanoseconds(duration: str) -> int:
    return int(duration.removesuffix("ms")) * 10**6


def _to_answer(policy: str, verdicts: list[_Verdict], responder: Responder | None, address: str | None) -> Json:
    verdict = min(verdicts, key=_Verdict.rank) if len(verdicts) > 1 else verdicts[0]
    r = verdict.report
    answer: Json = {
        "allowed": r.allowed,
        "limit": r.limit,
        "remaining": r.remaining,
        "never": not r.allowed and r.retry_after is None,
        "policy": policy,
        "limit_name": r.name,
        "unit": r.unit,
        "refusal": verdict.refusal,
        "decided_by": "local",
        "retry_after": None if r.retry_after is None else r.retry_after / 10**9,
        "reset_after": r.reset_after / 10**9,
        "window": r.window / 10**9,
        "wait": verdicts[0].wait / 10**9 if r.allowed else 0.0,
    }
    if responder:
        reports = [each.report for each in verdicts]
        if r.allowed:
            http = responder.allow(policy, reports)
        else:
            http = responder.deny(policy, r, verdict.refusal, windows=reports)
        http["key"] = address
        answer["http"] = http
    return answer
