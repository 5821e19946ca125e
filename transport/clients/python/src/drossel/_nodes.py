"""The nodes behind the client's URLs. Each address of a host name is a node that fails on its own."""

import ipaddress
import math
import re
import socket
import threading
import time
from dataclasses import dataclass
from urllib.parse import quote, urlsplit

from ._connection import Address
from ._runtime import Runtime

LOOKUP_INTERVAL = 10.0
"""How often a host name is resolved again while it is in use."""

BUSY_TIME = 1.0
"""How long a node that has refused a call as busy goes last, and gets no retries."""

UNRESPONSIVE_TIME = 3.0
"""How long a probe's timeout counts, beyond that of the next. Only calls start probes, so it must expire."""

_LOOKUP_POLL = 0.002


@dataclass(eq=False)
class Node:
    endpoint: Endpoint
    address: Address | None  # None stands for the nodes of a name that is not resolved yet
    skip_until: float = 0  # when to try a failed node again, or 0 if it has not failed
    answered_at: float = -math.inf
    decided_at: float = -math.inf  # when it last decided a check that another node had forwarded
    silent_at: float = -math.inf  # the end of the latest attempt during which it answered nobody
    hangs: bool = False  # that attempt timed out
    probed_at: float = -math.inf  # when the latest probe started, which all waiting calls share
    dead_at: float = -math.inf  # when a probe last failed
    unresponsive_at: float = -math.inf  # when a probe timed out, if it has answered nothing since
    busy_at: float = -math.inf  # when it last refused a call because of its load
    refuses_streams_until: float = 0

    def may_stream(self, now: float) -> bool:
        return bool(self.address) and not self.skip_until and not self.is_busy() and self.refuses_streams_until <= now

    def is_busy(self) -> bool:
        return 0 <= time.monotonic() - self.busy_at < BUSY_TIME

    def is_unresponsive(self, timeout: float) -> bool:
        return 0 <= time.monotonic() - self.unresponsive_at < UNRESPONSIVE_TIME + timeout

    def is_silent_since(self, moment: float) -> bool:
        return self.silent_at > moment and self.silent_at > self.answered_at

    def __str__(self) -> str:
        if self.address and self.endpoint.is_name:
            return f"{self.endpoint.url} ({self.address.sockaddr[0]})"
        return self.endpoint.url


class Endpoint:
    """One of the client's URLs."""

    def __init__(self, url: str) -> None:
        self.url = str(url).strip().rstrip("/")
        self.is_secure, self.host, self._port, self._prefix = _parse(self.url)
        self._authority = f"[{self.host}]" if ":" in self.host else self.host
        if self._port != (443 if self.is_secure else 80):
            self._authority += f":{self._port}"
        address = _literal(self.host, self._port)
        self.is_name = address is None
        self.nodes = [Node(self, address)]
        self.has_worked = False  # a node has answered here, so the URL is no mistake
        self._lookup: threading.Thread | None = None
        self._lookup_error: OSError | None = None
        self._looked_up_at = -math.inf

    def format(self, method: str, path: str, headers: str, body: bytes) -> bytes:
        """Returns an HTTP request. The path must be percent-encoded, and each header end with CRLF."""
        start = f"{method} {self._prefix}{path} HTTP/1.1\r\nHost: {self._authority}\r\n"
        return f"{start}{headers}Content-Length: {len(body)}\r\n\r\n".encode() + body

    def refresh(self, now: float, interval: float = LOOKUP_INTERVAL) -> None:
        """Updates the nodes in the background, if that is due."""
        if self.is_name and now - self._looked_up_at > interval:
            self._start_lookup()

    async def resolve(self, runtime: Runtime, timeout: float) -> None:
        """Updates the nodes, or raises OSError and keeps them."""
        lookup = self._start_lookup()
        for _ in range(math.ceil(timeout / _LOOKUP_POLL)):  # polls, because several event loops may share a lookup
            await runtime.sleep(_LOOKUP_POLL)
            if not lookup.is_alive():
                if error := self._lookup_error:
                    raise OSError(*error.args)
                return
        raise TimeoutError("the DNS lookup timed out")

    def _start_lookup(self) -> threading.Thread:
        """Uses a thread, because a lookup cannot be aborted, and an event loop's executor may be busy."""
        lookup = self._lookup
        if lookup is None or not lookup.is_alive():
            self._looked_up_at = time.monotonic()
            lookup = threading.Thread(target=self._look_up, name="drossel-dns", daemon=True)
            lookup.start()
            self._lookup = lookup
        return lookup

    def _look_up(self) -> None:
        try:
            try:
                found = socket.getaddrinfo(self.host, self._port, type=socket.SOCK_STREAM)
            except socket.gaierror:
                # Without a free file, a resolver may report that the name does not exist. One may be free by now.
                socket.socket().close()
                found = socket.getaddrinfo(self.host, self._port, type=socket.SOCK_STREAM)
        except OSError as error:
            self._lookup_error = error
            return
        known = {node.address: node for node in self.nodes}
        addresses = dict.fromkeys(Address(family, sockaddr) for family, _, _, _, sockaddr in found)
        self.nodes = [known.get(address) or Node(self, address) for address in addresses]
        self._lookup_error = None


def _parse(text: str) -> tuple[bool, str, int, str]:
    """Returns whether a URL uses TLS, and its host, port and path."""
    if "@" in text:
        raise ValueError("drossel: a URL has credentials; use the option token instead")
    invalid = ValueError(f'drossel: urls has {text!r}, want one URL such as "http://127.0.0.1:7080"')
    try:
        url = urlsplit(text)
        host = (url.hostname or "").encode("idna").decode()
        port = url.port or (443 if url.scheme == "https" else 80)
    except ValueError:
        raise invalid from None
    if url.scheme not in ("http", "https") or not re.fullmatch(r"[\w.:%-]+", host) or set("?#,") & set(text):
        raise invalid
    return url.scheme == "https", host, port, quote(url.path, safe="/%:+=")


def _literal(host: str, port: int) -> Address | None:
    try:
        version = ipaddress.ip_address(host).version
    except ValueError:
        return None
    return Address(socket.AF_INET if version == 4 else socket.AF_INET6, (host, port))
