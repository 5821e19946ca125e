"""Transports for httpx that share a provider's rate limit, and the pauses that it asks for, with the whole fleet."""

import time
from collections.abc import Awaitable, Callable
from typing import TypedDict, Unpack

import anyio.lowlevel
import httpx

from ._async import AsyncDrossel
from ._core import Core
from ._request import check_names, check_type, key_part, seconds
from ._retry_after import requested_pause
from ._runtime import run
from ._sync import Drossel
from ._turns import LimitedError, Turns

__all__ = ["AsyncPacedTransport", "LimitedError", "PacedTransport"]

_MIN_PAUSE = 0.1
_MAX_PAUSE = 3600
_IDEMPOTENT = ("GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE")


class _Options(TypedDict, total=False):
    rate: str
    """The provider's limit, such as `20/s`. The policy is then only a name. Without it, it must be `pausable`."""
    key: str | Callable[[httpx.Request], str]
    """What the provider limits, such as an account. Default: the origin of the URL."""
    max_wait: float
    """Seconds that a call may wait in all. If it would wait longer, it raises `LimitedError`. Default: 60."""
    max_attempts: int
    """How often a call is sent at most, if the provider asks for a pause. Default: 3."""
    fail_open: bool
    """Send calls that no node decides. By default they wait for a node, and then raise `unavailable`."""


def _origin(request: httpx.Request) -> str:
    return f"{request.url.scheme}://{request.url.netloc.decode()}"


class _Sender:
    """What both transports do."""

    def __init__(self, core: Core, policy: str, options: _Options) -> None:
        check_names(options, _Options.__annotations__)
        check_type("fail_open", options.get("fail_open"), bool)
        if not isinstance(policy, str) or not policy:
            raise TypeError(f"drossel: policy is {policy!r}, want a name")
        self._turns = Turns(core, policy, options.get("rate"), options.get("fail_open", False))
        self._key = options.get("key", _origin)
        self._max_wait = seconds("the option max_wait", options.get("max_wait", 60))
        self._max_attempts = options.get("max_attempts", 3)
        if type(self._max_attempts) is not int or self._max_attempts < 1:
            raise ValueError(f"drossel: max_attempts is {self._max_attempts!r}, want an integer of at least 1")

    async def send(
        self,
        request: httpx.Request,
        send: Callable[[httpx.Request], Awaitable[httpx.Response]],
        close: Callable[[httpx.Response], Awaitable[None]],
    ) -> httpx.Response:
        key = key_part(self._key(request) if callable(self._key) else self._key)
        is_replayable = isinstance(request.stream, httpx.ByteStream)
        is_idempotent = request.method in _IDEMPOTENT or "idempotency-key" in request.headers
        deadline = time.monotonic() + self._max_wait
        attempts = 0
        while True:
            await self._turns.wait(key, deadline)
            response = await send(request)
            attempts += 1
            asked = requested_pause(response.status_code, response.headers)
            if asked is None and response.status_code != 429:
                return response
            pause = min(max(2 ** (attempts - 1) if asked is None else asked, _MIN_PAUSE), _MAX_PAUSE)
            ends_in_time = time.monotonic() + pause <= deadline
            try:
                await self._turns.pause(key, pause)
            except BaseException:
                await close(response)
                raise
            is_safe = is_idempotent or response.status_code != 503  # which may follow an effect
            if attempts >= self._max_attempts or not (ends_in_time and is_safe and is_replayable):
                return response
            await close(response)


class PacedTransport(httpx.BaseTransport):
    """A transport for `httpx.Client`. `transport` sends the calls, and has the settings of TLS, proxies and HTTP/2."""

    def __init__(
        self, client: Drossel, policy: str, *, transport: httpx.BaseTransport | None = None, **options: Unpack[_Options]
    ) -> None:
        check_type("client", client, Drossel)
        self._sender = _Sender(client._core, policy, options)
        self._transport = transport or httpx.HTTPTransport()

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        async def send(request: httpx.Request) -> httpx.Response:
            return self._transport.handle_request(request)

        async def close(response: httpx.Response) -> None:
            response.close()

        return run(self._sender.send(request, send, close))

    def close(self) -> None:
        self._transport.close()


class AsyncPacedTransport(httpx.AsyncBaseTransport):
    """Is `PacedTransport` for `httpx.AsyncClient`."""

    def __init__(
        self,
        client: AsyncDrossel,
        policy: str,
        *,
        transport: httpx.AsyncBaseTransport | None = None,
        **options: Unpack[_Options],
    ) -> None:
        check_type("client", client, AsyncDrossel)
        self._sender = _Sender(client._core, policy, options)
        self._transport = transport or httpx.AsyncHTTPTransport()

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        await anyio.lowlevel.checkpoint()  # loads its backend, which would delay the first call after its admission
        return await self._sender.send(request, self._transport.handle_async_request, httpx.Response.aclose)

    async def aclose(self) -> None:
        await self._transport.aclose()
