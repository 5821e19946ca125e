"""Ends the reservation or attempt of an admitted request, according to its response."""

import weakref
from collections.abc import Awaitable, Callable
from typing import NamedTuple, Protocol

from ._hold import Hold, outcome
from ._request import Amounts


class Admission(Protocol):
    async def start(self, status: int, content_type: str) -> None:
        """Notes that the response starts."""

    async def end(self, error: BaseException | None = None) -> None:
        """Notes that the request has ended. Only the first call counts."""


class Rules(NamedTuple):
    in_flight: bool
    costs: Amounts  # those that the request has declared
    counts: Callable[[int], bool]
    failed: Callable[[int], bool] | None
    is_excused: Callable[[], bool]  # a middleware has ended the request, which is not a failure of the backend


class Reserved:
    """The Admission of a request with a reservation. If it is dropped without an end, the reservation expires."""

    def __init__(self, hold: Hold, rules: Rules) -> None:
        self._hold = hold
        self._rules = rules
        self._status: int | None = None
        self._ended = False
        weakref.finalize(self, hold.orphan)

    async def start(self, status: int, content_type: str) -> None:
        self._status = status
        if not self._rules.in_flight:
            await self.end()
        elif status == 101 or (status == 200 and content_type.startswith("text/event-stream")):
            self._hold.establish()

    async def end(self, error: BaseException | None = None) -> None:
        if self._ended:
            return
        self._ended = True
        counts, flags = True, outcome(error)
        try:
            if self._status is not None:
                counts = self._rules.counts(self._status)
                flags = {"failed": flags["failed"] or (self._rules.failed or _is_failure)(self._status)}
            elif isinstance(error, Exception):
                counts = self._rules.counts(_status_of(error))
            elif error is None:
                flags = {"abandoned": True}
        finally:  # the reservation also ends if those functions raise
            if self._rules.is_excused() or self._hold.lost.is_set():
                flags = {}
            await self._hold.release(self._used(counts), **flags)

    def _used(self, counts: bool) -> Amounts | None:
        """Returns what to charge, or None to cancel."""
        units = self._hold.costs.keys() - {"requests"}
        if counts:  # as in a check, the declared costs are charged, and not their estimate
            return {unit: int(self._rules.costs.get(unit, 0)) for unit in units}
        if self._rules.in_flight:  # protect learns nothing from a cancellation
            return dict.fromkeys([*units, "requests"], 0)
        return None


def _status_of(error: Exception) -> int:
    """Returns the status that a framework sends for an exception."""
    is_werkzeug = hasattr(error, "get_response")
    status = getattr(error, "code" if is_werkzeug else "status_code", None)
    return status if isinstance(status, int) else 500


def _is_failure(status: int) -> bool:
    return status == 429 or (status >= 500 and status not in (501, 505))


class Attempt:
    """The Admission of an attempt that was checked, because a reservation would have taken a second slot."""

    def __init__(self, counts: Callable[[int], bool], refund: Callable[[], Awaitable[None]]) -> None:
        self._counts = counts
        self._refund = refund
        self._ended = False

    async def start(self, status: int, content_type: str) -> None:
        ended, self._ended = self._ended, True
        if not ended and not self._counts(status):
            await self._refund()

    async def end(self, error: BaseException | None = None) -> None:
        if isinstance(error, Exception):
            await self.start(_status_of(error), "")
        self._ended = True
