"""Chooses the stream for a check.

A daemon that gets all checks of a process is woken less often than three in turn, so one stream is the main one. Only
a check that its node would forward goes to the node that owns its key.
"""

import math
import random
import time
from collections.abc import Awaitable, Callable
from functools import partial

from ._connection import Connection
from ._nodes import Node
from ._runtime import Runtime, Threads, Timer
from ._stream import PooledStream, SharedStream, Stream

REOPEN = 1.0
"""The least time between two attempts to open a connection."""

REBALANCE = 150.0
"""The main stream is replaced after one to two times this, so that new and restarted nodes get their share."""

ACTIVE = 1 / 3
"""The part of a timeout for which an owner gets checks after it has last decided one.

If it has stalled since, its keys have no new owner yet, so a forwarded check would not be decided either.
"""

# These bound the memory for the owners of subjects.
MAX_OWNERS = 20_000
MAX_SUBJECT = 256

_random = random.SystemRandom()  # forked workers must not all choose the same node

type OpenStream = tuple[Node, Stream]


class Streams:
    """The streams of one process or event loop. It needs no lock, because a race at worst costs a hop."""

    def __init__(
        self,
        runtime: Runtime,
        nodes: Callable[[], list[Node]],
        connect: Callable[[Node], Awaitable[tuple[Connection, str] | None]],
        new_timer: Callable[[Node, float], Timer],
        timeout: float,
    ) -> None:
        """`connect` also returns the name of the node."""
        self._runtime = runtime
        self._nodes = nodes
        self._connect = connect
        self._new_timer = new_timer
        self._active_for = ACTIVE * timeout
        self._main: OpenStream | None = None
        self._others: dict[Node, Stream] = {}
        # The stream to the node that has last decided each subject. Any node can, so a wrong entry only costs a hop.
        self._owners: dict[str, OpenStream] = {}
        self._ends_at = math.inf
        self._reviewed_at = self._others_reviewed_at = -math.inf

    def choose(self, subject: str, now: float) -> OpenStream | None:
        """Returns the stream for a check, if there is one. It opens connections in the background."""
        main = self._main
        if now - self._reviewed_at >= REOPEN and not (main and self._is_fit(*main, now)):
            self._reviewed_at = now
            self._runtime.spawn(self._open_main())
        # An owner gets one check at a time. So one that stalls delays no more, and a hot key stays spread over nodes.
        if owner := self._owners.get(subject):
            node, stream = owner
            is_active = now - node.answered_at < self._active_for or now - node.decided_at < self._active_for
            if is_active and stream.waiting_since == math.inf and stream.has_room(now) and node.may_stream(now):
                if node in node.endpoint.nodes:
                    return owner
                stream.retire()
        return main

    def open_streams(self) -> list[OpenStream]:
        return [each for each in (self._main, *self._others.copy().items()) if each and each[1].is_open]

    def note_owner(self, subject: str, name: str, now: float) -> None:
        """Notes that a check was forwarded to the node with this name."""
        if len(self._owners) >= MAX_OWNERS:
            self._owners.clear()
        streams = self.open_streams()
        for node, stream in streams:
            if stream.name == name:
                if len(subject) <= MAX_SUBJECT:
                    self._owners[subject] = node, stream
                    node.decided_at = now
                return
        if now - self._others_reviewed_at >= REOPEN:
            self._others_reviewed_at = now
            for node in set(self._nodes()).difference(node for node, _ in streams):
                if node.may_stream(now):
                    self._runtime.spawn(self._open_other(node))

    def close(self) -> None:
        for stream in self._others.copy().values():
            stream.retire()
        if main := self._main:
            main[1].retire()

    def _is_fit(self, node: Node, stream: Stream, now: float) -> bool:
        node.endpoint.refresh(now)
        if now >= self._ends_at or node not in node.endpoint.nodes:
            stream.retire()
        return stream.is_open and not (type(stream) is PooledStream and stream.wants_connection())

    async def _open_main(self) -> None:
        now = time.monotonic()
        if (main := self._main) and isinstance(main[1], PooledStream) and main[1].is_open:
            if connected := await self._connect(main[0]):
                main[1].add(connected[0])
            return
        fit = [node for node in self._nodes() if node.may_stream(now)]
        if not fit or not (stream := await self._open(node := _random.choice(fit))):
            return
        if main := self._main:
            main[1].retire()
        self._main = node, stream
        self._ends_at = now + REBALANCE * (1 + _random.random())

    async def _open_other(self, node: Node) -> None:
        if not (stream := await self._open(node)):
            return
        nodes = self._nodes()
        for other in [other for other in self._others.copy() if other is node or other not in nodes]:
            if former := self._others.pop(other, None):
                former.retire()
        self._others[node] = stream

    async def _open(self, node: Node) -> Stream | None:
        if not (connected := await self._connect(node)):
            return None
        kind = PooledStream if isinstance(self._runtime, Threads) else SharedStream
        try:
            return kind(*connected, partial(self._new_timer, node))
        except NotImplementedError:  # the default loop of Windows cannot watch a socket
            self._reviewed_at = math.inf
            return None
