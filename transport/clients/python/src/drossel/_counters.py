"""The arithmetic of Go's package bucket, for rates in code. Times are in nanoseconds."""

from dataclasses import dataclass
from typing import NamedTuple, Protocol

_MAX_WAIT = 600 * 10**9
_MAX_EXACT_COUNT = 1000
_MAX_LOWS = 8
_AGE_RESOLUTION = 10**6  # a refund rounds up the age of its charge


def divide_up(a: int, b: int) -> int:
    return -(-a // b) if b else 0


class Limit(NamedTuple):
    amount: int  # per period
    period: int  # for a quota, the length of its longest window
    algorithm: str | None  # "sliding", "paced", "quota", or None for a token bucket
    burst: int

    def max_backlog(self) -> int:
        """Returns the backlog behind which a pacer still admits, in tokens times the period."""
        return min(self.burst * self.period, _MAX_WAIT * self.amount)

    def capacity(self) -> int:
        """Returns how many requests it admits at once."""
        if self.algorithm != "paced":
            return self.burst
        return self.max_backlog() // self.period + 1 if self.amount else 0

    def refills(self) -> bool:
        """Reports whether it regains its tokens one by one."""
        return self.algorithm in (None, "paced")

    def window(self) -> int:
        return divide_up(self.capacity() * self.period, self.amount) if self.refills() else self.period


@dataclass(slots=True)
class Record:
    at: int
    amount: int


class Counter(Protocol):
    """The usage of one key under one limit. Call `advance` before the other methods."""

    records: list[Record]

    def advance(self, now: int) -> None: ...

    def adopt(self, limit: Limit) -> bool:
        """Continues under another limit, and reports whether it can."""

    def used(self) -> int: ...

    def remaining(self) -> int: ...

    def retry_after(self, cost: int) -> int | None:
        """Returns the time until a cost fits, or None if it never does."""

    def reset_after(self) -> int: ...

    def charge(self, cost: int) -> None: ...

    def refund(self, cost: int, charged_at: int) -> None: ...


def counter_for(limit: Limit, now: int, previous: Counter | None) -> Counter:
    """Returns an up-to-date counter for a limit, which has the usage of `previous`."""
    if previous:
        previous.advance(now)
        if previous.adopt(limit):
            return previous
    counter: Counter = _SlidingWindow(limit, now) if limit.algorithm == "sliding" else _Bucket(limit, now)
    if previous and (used := min(previous.used(), limit.capacity())):
        counter.charge(used)
    return counter


class _Bucket:
    """A token bucket or pacer."""

    def __init__(self, limit: Limit, now: int) -> None:
        self.records: list[Record] = []  # rising deficits before recent charges, which cap refunds
        self._limit = limit
        self._asked = limit  # a lowered rate applies from the next charge, or old usage could block the key for long
        self._now = now
        self._deficit = 0  # in tokens times the period

    def advance(self, now: int) -> None:
        if now > self._now:
            self._deficit = max(self._deficit - (now - self._now) * self._limit.amount, 0)
            self._now = now

    def adopt(self, limit: Limit) -> bool:
        old = self._limit
        if limit.algorithm != old.algorithm:
            return False
        self._asked = limit
        if old.amount * limit.period > limit.amount * old.period:
            burst = limit.max_backlog() // limit.period if limit.algorithm == "paced" else limit.burst
            self._limit = old._replace(burst=burst)
        else:
            self._switch_to(limit)
        return True

    def used(self) -> int:
        return divide_up(self._deficit, self._limit.period)

    def remaining(self) -> int:
        return max(self._room(1) // self._limit.period + 1, 0) if self._limit.capacity() else 0

    def retry_after(self, cost: int) -> int | None:
        limit = self._limit
        missing = max(-self._room(cost), 0)
        if limit.algorithm == "paced":
            never = not limit.amount
        else:
            never = cost > limit.burst or (missing > 0 and not limit.amount)
        return None if never else divide_up(missing, limit.amount)

    def reset_after(self) -> int:
        return divide_up(self._deficit, self._limit.amount)

    def charge(self, cost: int) -> None:
        self._switch_to(self._asked)
        if self.records:
            self.records = [low for low in self.records if low.amount < self._deficit]
        self.records.append(Record(self._now, self._deficit))
        if len(self.records) > _MAX_LOWS:
            oldest = self.records.pop(0)
            self.records[0].amount = oldest.amount  # merging them can only reduce a refund
        self._deficit += cost * self._limit.period

    def refund(self, cost: int, charged_at: int) -> None:
        """Returns only the part of the cost that has not been refilled since."""
        whole = cost * self._limit.period
        later = [low for low in self.records if low.at > charged_at + _AGE_RESOLUTION]
        amount = min(whole, self._deficit)
        for low in later:
            amount = min(amount, max(low.amount, whole - (low.at - charged_at) * self._limit.amount))
        for low in later:
            low.amount = max(low.amount - amount, 0)
        self._deficit -= amount

    def _room(self, cost: int) -> int:
        """Returns a negative number if the cost does not fit. A pacer admits any cost, and delays later requests."""
        if self._limit.algorithm == "paced":
            return self._limit.max_backlog() - self._deficit
        return (self._limit.burst - cost) * self._limit.period - self._deficit

    def _switch_to(self, limit: Limit) -> None:
        if limit.period != self._limit.period:
            self._deficit = divide_up(self._deficit * limit.period, self._limit.period)
            self.records = [Record(self._now, 0)]
        self._limit = limit


class _SlidingWindow:
    """A log of admissions. Above _MAX_EXACT_COUNT, a record collects those of a sixteenth of the period."""

    def __init__(self, limit: Limit, now: int) -> None:
        self.records: list[Record] = []
        self._limit = limit
        self._now = now
        self._used = 0

    def advance(self, now: int) -> None:
        self._now = max(self._now, now)
        while self.records and self._until_expiry(self.records[0].at) <= 0:
            self._used -= self.records.pop(0).amount

    def adopt(self, limit: Limit) -> bool:
        if limit.algorithm != "sliding" or limit.period != self._limit.period:
            return False
        self._limit = limit
        return True

    def used(self) -> int:
        return self._used

    def remaining(self) -> int:
        return max(self._limit.burst - self._used, 0)

    def retry_after(self, cost: int) -> int | None:
        missing = self._used + cost - self._limit.burst
        if missing <= 0:
            return 0
        for record in self.records:
            missing -= record.amount
            if missing <= 0:
                return self._until_expiry(record.at)
        return None

    def reset_after(self) -> int:
        return self._until_expiry(self.records[-1].at) if self.records else 0

    def charge(self, cost: int) -> None:
        if self.records and self.records[-1].at >= self._now:
            self.records[-1].amount += cost
        else:
            span = self._limit.period // 16_000 * 1000 if self._limit.burst > _MAX_EXACT_COUNT else 0
            self.records.append(Record(self._now + span, cost))
        self._used += cost

    def refund(self, cost: int, charged_at: int) -> None:
        if self._until_expiry(charged_at) <= 0:
            return
        later = [record for record in self.records if record.at >= charged_at]
        earlier = [record for record in reversed(self.records) if record.at < charged_at]
        for record in later + earlier:
            amount = min(cost, record.amount)
            record.amount -= amount
            self._used -= amount
            cost -= amount
        self.records = [record for record in self.records if record.amount]

    def _until_expiry(self, at: int) -> int:
        return at + self._limit.period - self._now
