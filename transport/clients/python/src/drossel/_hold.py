"""The state of a reservation, which renews itself until it ends."""

import os
from collections.abc import Callable, Hashable, Mapping
from typing import Any, Protocol

from ._decision import Decision, parse_duration, to_decision
from ._errors import DrosselError, is_transient
from ._request import Amounts, Json, amounts, present
from ._runtime import Event, Runtime

RENEWALS = 3
"""Renewals per life, so that one may fail."""

END_WAIT = 0.1
"""How long a reservation waits for the end of an earlier one, so that a caller finds its own slot free."""


class Endings:
    """The settlements and cancellations in progress."""

    def __init__(self, runtime: Runtime, on_end: Callable[[str], None]) -> None:
        self._runtime = runtime
        self._on_end = on_end
        self._all: dict[Event, Hashable] = {}  # with their owners
        self._latest: dict[tuple[Hashable, str], Event] = {}  # by owner and subject

    def start(self, subject: str) -> Callable[[], None]:
        """Returns the function to call at the end."""
        owner, ended = self._runtime.owner(), self._runtime.event()
        self._all[ended] = owner
        self._latest[owner, subject] = ended

        def end() -> None:
            self._on_end(subject)
            del self._all[ended]
            if self._latest.get((owner, subject)) is ended:
                self._latest.pop((owner, subject), None)
            ended.set()

        return end

    async def wait_for(self, subject: str) -> None:
        if ended := self._latest.get((self._runtime.owner(), subject)):
            await self._runtime.wait(ended, END_WAIT)

    async def wait_for_all(self) -> None:
        for ended, owner in self._all.copy().items():
            if owner == self._runtime.owner():
                await self._runtime.wait(ended, None)


class Environment(Protocol):
    """What a reservation needs from its client."""

    runtime: Runtime
    endings: Endings

    async def update(self, path: str, fields: Json) -> Json: ...

    def fallback(self, error: DrosselError) -> Decision: ...

    def report(self, error: Exception) -> None: ...


class Hold:
    def __init__(self, env: Environment, subject: str, decision: Decision, answer: Json) -> None:
        self.decision = decision
        self.costs: Amounts = answer.get("costs") or {}
        self.lost: Any = env.runtime.event()
        self._env = env
        self._subject = subject
        self._id: str | None = answer.get("id") if decision.allowed else None  # None if nothing is held
        self._ended = env.runtime.event()
        self._orphaned = False
        self._established = False  # each renewal repeats it, in case one fails
        self._pid = os.getpid()
        self._locked = env.runtime.lock()  # calls run one at a time, because each may return a new ID
        if self._id:
            env.runtime.spawn(self._keep_alive((parse_duration(answer.get("life", "0s")) or 30) / RENEWALS))

    async def extend(self, totals: Amounts) -> Decision:
        costs = amounts("costs", totals)
        async with self._locked():
            if self._ended.is_set():
                return Decision(allowed=False, never=True)
            if not self._id:
                return self.decision
            try:
                answer = await self._update("/v1/extend", {"costs": costs})
            except DrosselError as error:
                return self._env.fallback(error)
            if answer.get("allowed"):
                self.costs = answer.get("costs") or self.costs
            return to_decision(answer)

    async def settle(self, used: Amounts, served: Mapping[str, str | int] | None = None, **flags: bool) -> None:
        fields = {"used": amounts("used", used) or None, "served": served and dict(served)}
        await self._env.runtime.shield(self._end("/v1/settle", {**present(fields), **_raised(flags)}, False))

    async def cancel(self, **flags: bool) -> None:
        await self._env.runtime.shield(self._end("/v1/cancel", _raised(flags), False))

    async def release(self, used: Amounts | None, **flags: bool) -> None:
        """Settles the reservation, or cancels it if `used` is None. It ends even after an error, which is reported."""
        if self._pid != os.getpid():
            return  # it belongs to the parent of this forked process
        if not self._id or self._ended.is_set():
            self._ended.set()
            return
        path = "/v1/cancel" if used is None else "/v1/settle"
        await self._env.runtime.shield(self._end(path, {**present({"used": used or None}), **_raised(flags)}, True))

    def establish(self) -> None:
        """Reports in the background that a stream is established, which ends it for policies with `protect`."""
        if self._id and not self._established:
            self._established = True
            self._env.runtime.spawn(self._renew())

    def orphan(self) -> None:
        """Lets the reservation expire, because nobody can end it. It takes no lock, so a finalizer may call it."""
        self._orphaned = True

    async def _end(self, path: str, fields: Json, final: bool) -> None:
        done = self._env.endings.start(self._subject)
        try:
            async with self._locked():
                try:
                    if self._id and not self._ended.is_set():
                        await self._env.update(path, {"id": self._id, **fields})
                except DrosselError as error:
                    if not final and not is_transient(error):
                        raise  # the reservation stays open for the end of its block
                    self._env.report(error)
                self._ended.set()
        finally:
            if final:
                self._ended.set()
            done()

    async def _update(self, path: str, fields: Json) -> Json:
        answer = await self._env.update(path, {"id": self._id, **fields})
        if answer.get("allowed"):
            self._id = answer.get("id") or self._id
        return answer

    async def _keep_alive(self, interval: float) -> None:
        while not await self._env.runtime.wait(self._ended, interval) and not (self._orphaned or self.lost.is_set()):
            await self._renew()

    async def _renew(self) -> None:
        try:
            async with self._locked():
                if self._ended.is_set():
                    return
                answer = await self._update("/v1/begin", _raised({"established": self._established}))
        except DrosselError as error:
            self._env.report(error)  # the reservation may still be held
            return
        if not answer.get("allowed") and not answer.get("degraded"):
            self.lost.set()


def _raised(flags: Mapping[str, bool]) -> Json:
    return {name: True for name, value in flags.items() if value}


def outcome(error: BaseException | None) -> dict[str, bool]:
    """Describes how a block has ended. A cancelled task or a closed generator is no failure of the backend."""
    failed = isinstance(error, Exception)
    return {"failed": failed, "abandoned": error is not None and not failed}
