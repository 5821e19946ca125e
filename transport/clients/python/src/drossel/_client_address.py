"""Finds the client's address for a middleware, and tells when it is in doubt."""

import re
from collections.abc import Callable

from ._address import parse_address
from ._incoming import Incoming
from ._options import Options
from ._proxies import Proxies, for_parameter
from ._servers import Server, examine, was_forwarded

IN_DOUBT = "(in doubt)"
"""Stands for an address that may be a proxy's, or forged. A node refuses the limits that would use it."""

_DOUBT_ADVICE = (
    "the client's address is in doubt, because requests come through a proxy that is not trusted, or the "
    "server trusts everybody; add the option trusted_networks=['10.0.0.0/8'], with the networks of your proxies, or "
    "trusted_networks=['none'] if there is no proxy"
)
_WAITRESS_ADVICE = (
    "the client's address is in doubt, because Waitress removes the headers of your proxies; "
    "start it with --no-clear-untrusted-proxy-headers, or clear_untrusted_proxy_headers=False, and set the option "
    "trusted_networks to the networks of your proxies, or to ['none'] if there is no proxy"
)
_PROXY_WARNING = (
    "drossel: too few proxies are trusted, so %s counts as the client, and all clients behind it share one limit; "
    "add it to trusted_networks, trusted_proxies or your server's setting, and set client_ip_header if it does not "
    "write X-Forwarded-For"
)

# Loopback, private, link-local and shared (RFC 6598) addresses. Any client with a public one can send proxy headers.
_INTERNAL = re.compile(
    r"(::ffff:)?(10|127|169\.254|172\.(1[6-9]|2\d|3[01])|192\.168|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\."
    r"|::1$|f[cd]\w\w:|fe80:",
    re.IGNORECASE,
)


class AddressFinder:
    """Finds the addresses for one middleware."""

    def __init__(self, options: Options, warn_once: Callable[..., None]) -> None:
        self._proxies = Proxies(
            options.get("trusted_networks"), options.get("trusted_proxies"), options.get("client_ip_header")
        )
        self._warn_once = warn_once
        self._server: Server | None = None

    def find(self, incoming: Incoming, given: str | None) -> str:
        """Returns the client's address, IN_DOUBT or "". `given` is the result of the option ip, if that is set."""
        proxies = self._proxies
        server = self._server = self._server or examine()
        if given == incoming.ip:
            given = None
        if server.removes_headers and given is None and self._lacks_header(incoming):
            return IN_DOUBT
        if not proxies.is_set:
            return self._of_server(incoming, server) if given is None else given
        field = incoming.all_lines(proxies.header)
        peer = given
        if peer is None:
            is_forged = server.trusts_everybody and incoming.header("x-forwarded-for")
            peer = "" if is_forged else incoming.peer()
        if proxies.has_only_header and peer and not _INTERNAL.match(peer):
            return IN_DOUBT if field else peer
        if proxies.is_none and not peer and server.trusts_everybody:
            return IN_DOUBT
        ip = proxies.client(peer, field) or given or incoming.ip
        may_be_proxy = _INTERNAL.match(ip) or (not field and proxies.trusts(ip))
        if may_be_proxy and not proxies.is_none and _forwarded(incoming, ip)[:1] == [True]:
            self._warn_once(_PROXY_WARNING, ip)
        return ip

    def doubt(self) -> ValueError:
        """Returns the error for a limit that would use IN_DOUBT."""
        return ValueError(_WAITRESS_ADVICE if self._server and self._server.removes_headers else _DOUBT_ADVICE)

    def _lacks_header(self, incoming: Incoming) -> bool:
        """Reports whether the server has removed a header that would have counted."""
        proxies = self._proxies
        counts = proxies.trusts(incoming.ip) if proxies.is_set else _INTERNAL.match(incoming.ip)
        return bool(counts) and proxies.header in ("x-forwarded-for", "forwarded") and was_forwarded(incoming.source)

    def _of_server(self, incoming: Incoming, server: Server) -> str:
        ip = incoming.ip
        if server.trusts_everybody and incoming.header("x-forwarded-for"):
            return IN_DOUBT
        if not _INTERNAL.match(ip) or not any(others := _forwarded(incoming, ip)):
            return ip
        if ip == incoming.peer() and all(others):  # otherwise the server has taken it from the header
            return IN_DOUBT
        if others[0]:
            self._warn_once(_PROXY_WARNING, ip)
        return ip


def _forwarded(incoming: Incoming, ip: str) -> list[bool]:
    """Reports for each address in a forwarding header whether it differs from `ip`."""
    field = incoming.all_lines("x-forwarded-for") or incoming.header("forwarded") or incoming.header("x-real-ip")
    if not field or field == ip:
        return []
    entries = (for_parameter(entry) if "=" in entry else entry.strip() for entry in field.split(","))
    own = parse_address(ip)
    return [address != own for address in map(parse_address, entries) if address]
