"""Selects a node for each call, and applies timeouts and failover."""

import itertools
import math
import re
import ssl
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TypeAlias

import httpx

from ._connection import Connection, Exchange, Pool
from ._errors import DrosselError
from ._request import Json
from ._runtime import Runtime

SKIP = 5.0
"""How long a failed node goes last."""

# A timeout is counted in steps. If the program blocks its event loop or holds the GIL, that uses up
# only one of them, and the request is not allowed for want of an answer that is already there.
STEPS = 10

# How an older node rejects a call, as during a rolling upgrade. Other unknown fields are the caller's typos.
_TOO_OLD = re.compile('unknown field "(http|attempt|known|established|abandoned|served)"')

IsAbandoned: TypeAlias = Callable[[], bool] | None


@dataclass(eq=False)
class _Node:
    url: str
    pool: Pool
    skip_until: float = 0  # when to try a failed node again, or 0 if it has not failed
    probed_at: float = -math.inf  # when the latest probe started, which all waiting calls share
    dead_at: float = -math.inf  # when a probe last failed


@dataclass
class _Failure:
    """An attempt that has failed because of its node."""

    message: str
    maybe_applied: bool
    reason: str | None = None
    cause: Exception | None = None


class Cluster:
    def __init__(
        self,
        runtime: Runtime,
        connect: Callable[[ssl.SSLContext], Connection],
        urls: Sequence[str],
        token: str | None,
        timeout: float,
        tls: ssl.SSLContext | None,
    ) -> None:
        bases = [_base_url(url) for url in urls]
        if not bases:
            raise ValueError('drossel: urls is empty, want at least one such as "http://127.0.0.1:7080"')
        self._headers = {"Content-Type": "application/json"}
        if token:
            if not re.fullmatch(r"[!-~]+", token):
                raise ValueError("drossel: token has characters that no access token has")
            self._headers["Authorization"] = f"Bearer {token}"
        if tls is None:  # loading the CA bundle is slow
            secure = any(base.startswith("https:") for base in bases)
            tls = ssl.create_default_context() if secure else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        elif not isinstance(tls, ssl.SSLContext):
            raise TypeError("drossel: tls must be an ssl.SSLContext, as from ssl.create_default_context(cafile=...)")
        self._runtime = runtime
        self._nodes = [_Node(base, Pool(runtime, partial(connect, tls))) for base in bases]
        self._timeout = timeout
        self._turns = itertools.count()

    async def post(
        self, path: str, body: bytes, *, idempotent: bool, max_wait: float = 0, is_abandoned: IsAbandoned = None
    ) -> Json:
        """Returns the decoded response. The error has the code `unavailable` if no node gave one.

        An idempotent call is repeated even if a node may have applied it. `is_abandoned` is polled,
        and ends the call with the code `cancelled`.
        """
        untried = list(self._nodes)
        messages = []
        while True:
            node = self._pick(untried)
            request = httpx.Request("POST", node.url + path, headers=self._headers, content=body)
            result = await self._exchange(node, request, max_wait, is_abandoned)
            if isinstance(result, httpx.Response):
                node.skip_until = 0
                decoded = _decode(node.url, result)
                if not isinstance(decoded, _Failure):
                    return decoded
                result = decoded
            node.skip_until = time.monotonic() + SKIP
            messages.append(f"{node.url}: {result.message}")
            untried.remove(node)
            if not untried or (result.maybe_applied and not idempotent):
                message = f"no answer to {path}: {'; '.join(messages)}"
                raise DrosselError("unavailable", message, result.reason) from result.cause

    async def close(self) -> None:
        for node in self._nodes:
            await node.pool.close()

    def _pick(self, untried: list[_Node]) -> _Node:
        now = time.monotonic()
        candidates = [node for node in untried if node.skip_until <= now] or untried
        node = candidates[next(self._turns) % len(candidates)]
        if node.skip_until:
            node.skip_until = now + SKIP  # only this call finds out whether it has recovered
        return node

    async def _exchange(
        self, node: _Node, request: httpx.Request, max_wait: float = 0, is_abandoned: IsAbandoned = None
    ) -> httpx.Response | _Failure:
        exchange = Exchange(self._runtime, node.pool, request)
        try:
            done = await self._watch(node, exchange, max_wait, is_abandoned)
        finally:
            exchange.abort()
        if not done:
            return _Failure("timed out", exchange.maybe_sent)
        if isinstance(result := exchange.result, Exception):
            return _Failure(str(result) or type(result).__name__, exchange.maybe_sent, cause=result)
        return result

    async def _watch(self, node: _Node, exchange: Exchange, max_wait: float, is_abandoned: IsAbandoned) -> bool:
        """Reports whether the exchange is done within one timeout.

        A call that may be in a queue waits longer, but only while the node answers probes.
        Otherwise a stalled node would hold it for the whole of its wait.
        """
        started = time.monotonic()
        for _ in range(STEPS):
            if await self._runtime.wait(exchange.done, self._timeout / STEPS):
                return True
            _check_abandoned(is_abandoned)
        deadline = time.monotonic() + max_wait
        while exchange.maybe_sent and node.dead_at < started and (now := time.monotonic()) < deadline:
            if now - node.probed_at >= self._timeout:
                node.probed_at = now
                self._runtime.spawn(self._probe(node))
            if await self._runtime.wait(exchange.done, min(self._timeout / 2, deadline - now)):
                return True
            _check_abandoned(is_abandoned)
        return False

    async def _probe(self, node: _Node) -> None:
        result = await self._exchange(node, httpx.Request("GET", node.url + "/livez"))
        if isinstance(result, _Failure) or result.status_code >= 500:
            node.dead_at = time.monotonic()


def _check_abandoned(is_abandoned: IsAbandoned) -> None:
    if is_abandoned and is_abandoned():
        raise DrosselError("cancelled", "the client has disconnected")


def _base_url(text: str) -> str:
    if "@" in str(text):
        raise ValueError("drossel: a URL has credentials; use the option token instead")
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:
        url = httpx.URL("")
    if url.scheme not in ("http", "https") or not url.host or (url.port or 0) > 65535 or set("?#,") & set(str(url)):
        raise ValueError(f'drossel: urls has {text!r}, want one URL such as "http://127.0.0.1:7080"')
    return str(url).rstrip("/")


def _decode(url: str, response: httpx.Response) -> Json | _Failure:
    """Returns the value of a response, or a failure of its node. It raises if the call itself is wrong."""
    status = response.status_code
    try:
        value = response.json()
    except ValueError:
        value = None  # a proxy has answered, and the status decides
    if status == 200 and isinstance(value, dict):
        return value
    error = value.get("error") if isinstance(value, dict) else None
    if not isinstance(error, dict):
        error = {}
    code, message, reason = error.get("code"), str(error.get("message", f"status {status}")), error.get("reason")
    if too_old := _TOO_OLD.search(message):
        return _Failure(f'this version of Drossel lacks the field "{too_old[1]}": upgrade the node', False)
    refused = code == "unavailable" or reason == "no_policies"
    if refused or status >= 500 or status in (408, 429):
        return _Failure(message, not refused, reason)
    if isinstance(code, str):
        raise DrosselError(code, message, reason)
    raise DrosselError("bad_response", f"{url} answered with status {status}: is it the HTTP address of a node?")
