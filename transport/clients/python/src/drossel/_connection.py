"""HTTP connections, and exchanges on them that can be aborted.

Each connection is an httpx transport of its own. A shared one scans all its connections for each
request, which is slowest during a flood, and cannot tell whose socket to shut down.
"""

import socket
import ssl
from collections import deque
from collections.abc import Callable, Hashable
from contextlib import suppress
from typing import Any, Protocol, TypeAlias

import httpx

from ._runtime import Runtime

# A node closes idle connections after 2 minutes, and load balancers often after 1. A request that
# raced with that could not be repeated.
_LIMITS = httpx.Limits(max_connections=1, max_keepalive_connections=1, keepalive_expiry=50)

MAX_IDLE = 100
"""Idle connections per node."""

BeforeSend: TypeAlias = Callable[[], None]
_SENDING = "http11.send_request_headers.started"  # an event of the request extension "trace"


class Connection(Protocol):
    async def send(self, request: httpx.Request, before_send: BeforeSend) -> httpx.Response: ...

    def interrupt(self) -> None:
        """Makes a `send` in another thread fail."""

    async def close(self) -> None: ...


class BlockingConnection:
    def __init__(self, tls: ssl.SSLContext, timeout: float) -> None:
        self._transport = httpx.HTTPTransport(verify=tls, limits=_LIMITS)
        self._socket: socket.socket | None = None
        self._timeouts = {"connect": 2 * timeout}  # ends the thread of an exchange that is aborted without a socket

    async def send(self, request: httpx.Request, before_send: BeforeSend) -> httpx.Response:
        def trace(event: str, info: dict[str, Any]) -> None:
            if event == _SENDING:
                before_send()
            elif event in ("connection.connect_tcp.complete", "connection.start_tls.complete"):
                self._socket = info["return_value"].get_extra_info("socket")

        request.extensions = {"trace": trace, "timeout": self._timeouts}
        response = self._transport.handle_request(request)
        response.read()
        return response

    def interrupt(self) -> None:
        sock = self._socket
        with suppress(OSError):
            if isinstance(sock, ssl.SSLSocket):
                super(ssl.SSLSocket, sock).shutdown(socket.SHUT_RDWR)  # its own would switch encryption off first
            elif sock is not None:
                sock.shutdown(socket.SHUT_RDWR)

    async def close(self) -> None:
        self._transport.close()


class AsyncConnection:
    def __init__(self, tls: ssl.SSLContext) -> None:
        self._transport = httpx.AsyncHTTPTransport(verify=tls, limits=_LIMITS)

    async def send(self, request: httpx.Request, before_send: BeforeSend) -> httpx.Response:
        async def trace(event: str, info: dict[str, Any]) -> None:
            if event == _SENDING:
                before_send()

        request.extensions = {"trace": trace}
        response = await self._transport.handle_async_request(request)
        await response.aread()
        return response

    def interrupt(self) -> None:
        pass  # its task is cancelled

    async def close(self) -> None:
        await self._transport.aclose()


class Pool:
    """The idle connections to one node. Neither a forked process nor another event loop may use them."""

    def __init__(self, runtime: Runtime, connect: Callable[[], Connection]) -> None:
        self._runtime = runtime
        self._connect = connect
        self._by_owner: dict[Hashable, deque[Connection]] = {}

    def take(self) -> Connection:
        try:
            return self._idle().pop()
        except IndexError:
            return self._connect()

    def put(self, connection: Connection) -> bool:
        """Reports whether there was room for the connection."""
        idle = self._idle()
        if len(idle) >= MAX_IDLE:
            return False
        idle.append(connection)
        return True

    async def close(self) -> None:
        idle = self._idle()
        with suppress(IndexError):
            while True:
                await idle.pop().close()

    def _idle(self) -> deque[Connection]:
        owner = self._runtime.owner()
        if owner not in self._by_owner:
            for other in filter(self._runtime.is_gone, list(self._by_owner)):
                self._by_owner.pop(other, None)
        return self._by_owner.setdefault(owner, deque())


class Exchange:
    """A request in progress. It runs in the background, so that its caller can give up even during a DNS lookup."""

    def __init__(self, runtime: Runtime, pool: Pool, request: httpx.Request) -> None:
        self.done = runtime.event()
        self.result: httpx.Response | Exception = ConnectionAbortedError("aborted")
        self.maybe_sent = False
        """Final once the exchange is done or aborted."""
        self._aborted = False
        self._connection = pool.take()
        self._claim = [True]  # whoever pops it decides whether the connection is reused or interrupted
        self._cancel = runtime.spawn(self._run(pool, request))

    def abort(self) -> None:
        self._aborted = True
        if self._take_claim():
            self._connection.interrupt()
            self._cancel()

    def _take_claim(self) -> bool:
        try:
            return self._claim.pop()
        except IndexError:
            return False

    def _before_send(self) -> None:
        # In this order, a request that its caller repeats elsewhere as unsent is never sent here.
        self.maybe_sent = True
        if self._aborted:
            raise ConnectionAbortedError("aborted")

    async def _run(self, pool: Pool, request: httpx.Request) -> None:
        kept = False
        try:
            self.result = await self._connection.send(request, self._before_send)
            kept = self._take_claim() and pool.put(self._connection)
        except Exception as error:
            self.result = error
        finally:
            self._take_claim()
            self.done.set()
            if not kept:
                await self._connection.close()
