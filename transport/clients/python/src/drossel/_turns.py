"""Decides when outgoing calls may be sent.

A rate is enforced by two inline limits: a pacer hands out turns, and a sliding window admits a call
when its turn has come. Go's package pace explains them, and must derive the same keys and limits.
"""

import random
import re
import time

from ._core import Core
from ._errors import DrosselError
from ._request import CheckOptions, InlineLimit, Json, encode
from ._retry_after import UNIT_MS

_WINDOW_MARGIN = 7
_TURN_MARGIN = 8
_STALE_MARGIN = 5
_MAX_STRETCHED_MS = 20_000
_OUTAGE_POLL = 0.25


class LimitedError(DrosselError):
    """A call was not sent, because it would have had to wait too long.

    `retry_after` is in seconds, or None if waiting does not help.
    """

    def __init__(self, retry_after: float | None) -> None:
        advice = "waiting does not help" if retry_after is None else f"retry in {retry_after:.3f} s"
        super().__init__("rate_limited", f"rate limited, and not sent: {advice}")
        self.args = (retry_after,)  # so that a job queue can pickle it
        self.retry_after = retry_after


class _Rate:
    def __init__(self, text: str) -> None:
        found = re.fullmatch(r"([1-9]\d*)/([1-9]\d*)?(ms|s|min|m|h|d)", str(text))
        if not found:
            raise ValueError(f"drossel: rate is {text!r}, want one such as 20/s or 100/10min, in ms, s, min, h or d")
        self._count = int(found[1])
        self._period_ms = int(found[2] or 1) * UNIT_MS[found[3]]
        self.window: InlineLimit = {"rate": f"{self._count}/{self._microseconds(_WINDOW_MARGIN)}us sliding"}

    def is_stale(self, late: float, left: float) -> bool:
        """Reports whether a call that is so late should take another turn."""
        margin_ms = min(self._period_ms, _MAX_STRETCHED_MS) / 100 * _STALE_MARGIN
        return left * 1000 > self._period_ms and late * 1000 > margin_ms

    def pacer(self, left: float) -> InlineLimit:
        """Returns a limit that gives a turn only if it comes in time."""
        period = self._microseconds(_TURN_MARGIN)
        return {"rate": f"{self._count}/{period}us paced", "burst": int(left * 1e6 * self._count / period)}

    def _microseconds(self, margin: int) -> int:
        return self._period_ms * 1000 + min(self._period_ms, _MAX_STRETCHED_MS) * 10 * margin


class Turns:
    """Its times are those of `time.monotonic`."""

    def __init__(self, core: Core, policy: str, rate: str | None, fail_open: bool) -> None:
        self._core = core
        self._policy = policy
        self._rate = None if rate is None else _Rate(rate)
        self._fail_open = fail_open
        self._unshared: dict[str, float] = {}  # the ends of the pauses that no node has confirmed

    async def wait(self, key: str, deadline: float) -> None:
        def left() -> float:
            return max(deadline - time.monotonic(), 0)

        def is_late(grace: float) -> bool:
            return bool(rate and has_turn and not missed and rate.is_stale(time.monotonic() - due_at - grace, left()))

        rate = self._rate
        sleep = self._core.runtime.sleep
        has_turn = False
        due_at = 0.0
        round_trip = 0.0
        missed = False  # it has given up a turn
        in_outage = False  # then it only looks, because what a fallback admits is charged later
        while True:
            while (paused := self._unshared.get(key, 0) - time.monotonic()) > 0:
                if paused > left():
                    raise LimitedError(paused)
                await sleep(paused)
                has_turn = False
            if is_late(0):
                missed = True
                has_turn = False
            turn: Json = {"key": f"{key} (turns)", "limit": rate.pacer(left())} if rate and not has_turn else {}
            call = turn or self._admission(key)
            options = {**call, "max_wait": None if rate else left(), "check_only": in_outage or None}
            asked_at = time.monotonic()
            d = await self._core.check(encode(self._policy, options, CheckOptions))
            is_overloaded = d.refusal == "client_overloaded"
            if is_overloaded or (d.degraded and d.refusal != "paused" and (rate or not d.node)):
                if self._fail_open and not is_overloaded:
                    return
                if left() < _OUTAGE_POLL:
                    raise DrosselError("unavailable", "not sent, because no node has decided the call in time")
                in_outage = True
                await sleep(_OUTAGE_POLL)
            elif in_outage:
                in_outage = False
                has_turn = False
            elif d.allowed and is_late(round_trip):
                missed = True
                has_turn = False
            elif d.allowed:
                round_trip = time.monotonic() - asked_at
                due_at = time.monotonic() + d.wait
                await self._await_turn(call, d.wait, is_late=not turn and d.wait > left())
                if not turn:
                    return
                has_turn = True
            elif turn and missed:
                has_turn = True  # the window alone keeps the rate
            else:
                wait = max(d.reset_after, d.retry_after) if turn and d.retry_after else d.retry_after
                if wait is None or wait > left():
                    raise LimitedError(wait)
                has_turn = has_turn and d.refusal != "paused"
                await sleep(min((d.retry_after or 0) + (0 if rate else random.random() / 10), left()))

    async def _await_turn(self, call: Json, wait: float, is_late: bool) -> None:
        try:
            if is_late:
                raise LimitedError(wait)
            if wait:
                await self._core.runtime.sleep(wait)
        except BaseException:
            self._core.runtime.spawn(self._core.refund(self._policy, call))
            raise

    async def pause(self, key: str, duration: float) -> None:
        """Pauses a key for the fleet. If that fails, only this transport obeys the pause."""
        now = time.monotonic()
        try:
            await self._core.pause(self._policy, duration, self._admission(key))
        except DrosselError as error:
            self._core.report(error)
            running = {other: end for other, end in self._unshared.items() if end > now}
            self._unshared = {**running, key: max(now + duration, running.get(key, 0))}

    def _admission(self, key: str) -> Json:
        return {"key": key, "limit": self._rate.window if self._rate else None}
