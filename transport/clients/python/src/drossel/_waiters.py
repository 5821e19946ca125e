"""Waiting for a limit in code, which has no queue at the nodes."""

import math
import sys
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace

from ._decision import Decision
from ._errors import DrosselError
from ._rate import parse_quota
from ._request import Call, CheckOptions, encode, present, seconds
from ._runtime import Local, Runtime
from ._slots import Slots
from ._windows import parse_windows

_RECHECK = 2.0
"""The longest sleep between two checks. Meanwhile the limit may have been raised, reset or turned off."""


class WaitOptions(CheckOptions, total=False):
    rate: str | None
    """Waits until a rate such as "5/s" admits the call, by default for any time. The policy is its name."""
    burst: int | None
    """How many calls `rate` admits at once. Default: its count."""
    quota: str | None
    """A quota such as "1000/month", with or without `rate`. Set `max_wait`, or a call may wait for the next month."""


class Waiters:
    """Queues the calls for each key. Only the head of a queue repeats its check."""

    def __init__(self, runtime: Runtime, check: Callable[[Call], Awaitable[Decision]]) -> None:
        self._runtime = runtime
        self._check = check
        self._heads = Local(runtime, lambda: Slots(runtime, sys.maxsize, share=1))

    async def wait(self, policy: str | None, options: WaitOptions) -> Decision:
        call = _encode(policy, options)
        max_wait = options.get("max_wait")
        seconds("max_wait", max_wait or 0)
        begun = time.monotonic()
        deadline = math.inf if max_wait is None else begun + max_wait
        subject = f"{options.get('rate')} {options.get('quota')} {call.subject}"
        heads = self._heads.get()
        if not heads.is_held(subject) and _is_final(decision := await self._check(call), deadline):
            return decision
        try:
            await heads.acquire(subject, deadline - time.monotonic())
        except DrosselError:  # the deadline has come
            return replace(await self._check(call), waited=time.monotonic() - begun)
        try:
            while not _is_final(decision := await self._check(call), deadline):
                await self._runtime.sleep(min(decision.retry_after or 0, _RECHECK))
        finally:
            heads.release(subject)
        return replace(decision, waited=time.monotonic() - begun)


def _encode(policy: str | None, options: WaitOptions) -> Call:
    fields = present({**options, "max_wait": None})
    if "limit" in fields:
        raise TypeError("drossel: wait takes either rate and quota, or limit")
    limit = {name: fields.pop(name, None) for name in ("rate", "burst", "quota")}
    if "quota" in options:
        parse_quota(limit["quota"])
    if ("rate" in options or "burst" in options) and parse_windows(limit["rate"])[0].algorithm == "paced":
        limit["burst"] = 0  # a turn at a pacer could come after the deadline, so none is taken in advance
    return encode(policy, fields, CheckOptions, limit=present(limit))


def _is_final(decision: Decision, deadline: float) -> bool:
    return decision.allowed or decision.retry_after is None or time.monotonic() + decision.retry_after > deadline
