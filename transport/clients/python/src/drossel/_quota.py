"""Counts a quota in calendar windows of UTC, as Go's package bucket does. Times are in nanoseconds."""

import time
from calendar import timegm

from ._counters import Limit, Record

_DAY = 86_400 * 10**9
_WEEK_OFFSET = 3 * _DAY  # 1970 began on a Thursday, and a week begins on Monday


def _window_at(longest: int, at: int) -> tuple[int, int]:
    """Returns the start and end of the window that contains a Unix time."""
    if longest <= 7 * _DAY:
        start = at - (at + _WEEK_OFFSET) % longest
        return start, start + longest
    year, month = time.gmtime(at // 10**9)[:2]
    if longest == 31 * _DAY:
        return _start_of(year, month), _start_of(year + month // 12, month % 12 + 1)
    return _start_of(year, 1), _start_of(year + 1, 1)


def _start_of(year: int, month: int) -> int:
    return timegm((year, month, 1, 0, 0, 0)) * 10**9


class Quota:
    """A `Counter` that follows the wall clock."""

    def __init__(self, limit: Limit, now: int) -> None:
        self.records: list[Record] = []
        self.end = 0  # of the window, in Unix time
        self._start = 0
        self._limit = limit
        self._used = 0
        self.advance(now)

    def advance(self, now: int) -> None:
        self._now = now
        self._wall = time.time_ns()
        if self._start <= self._wall < self.end:
            return
        if self._wall >= self.end:
            self._used = 0
        start, end = _window_at(self._limit.period, self._wall)
        # After a step back into the previous window, nothing must be admitted twice. After a larger one, the
        # clock was wrong before, and the usage moves to the current window.
        if end != self._start:
            self._start, self.end = start, end

    def adopt(self, limit: Limit) -> bool:
        """Always succeeds, because each period has its own counter."""
        self._limit = limit
        return True

    def used(self) -> int:
        return self._used

    def remaining(self) -> int:
        return max(self._limit.amount - self._used, 0)

    def retry_after(self, cost: int) -> int | None:
        if cost > self._limit.amount:
            return None
        return 0 if cost <= self.remaining() else self.reset_after()

    def reset_after(self) -> int:
        return self.end - self._wall if self._used else 0

    def charge(self, cost: int) -> None:
        self._used += cost

    def refund(self, cost: int, charged_at: int) -> None:
        """Ignores a cost that was charged in an earlier window."""
        if self._now - charged_at <= max(self._wall - self._start, 0):
            self._used -= min(cost, self._used)
