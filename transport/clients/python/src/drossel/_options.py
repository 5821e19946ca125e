"""The options of the middleware."""

import inspect
import re
from collections.abc import Awaitable, Callable, Sequence
from functools import lru_cache
from typing import Any, TypedDict, get_args
from uuid import UUID

from ._decision import Decision
from ._rate import parse_quota
from ._request import Amounts, Attributes, HeaderStyle, Json, Key, check_names, check_type, present, seconds
from ._windows import parse_windows

type Derive[T] = Callable[[Any], T | Awaitable[T]]
"""A function of the request. Only with ASGI may it be async."""


class Options(TypedDict, total=False):
    """The options of a middleware. Functions get the ASGI scope, the WSGI environ, or the framework's request."""

    policy: str | Derive[str | None] | None
    """Default: all policies that match `attributes` and the request's `method`, `host`, `route` and `ip`."""
    rate: str | Derive[str] | None
    """A limit such as "5/min" or "17/3s sliding", which needs no policy file. `policy` then names the count,
    which all limits of that name and period share, and a policy of that name replaces the limit. By default each
    route and each middleware has its own name.
    With a function, a key keeps its usage when the count changes. An invalid result is reported, with status 500."""
    burst: int | None
    """How many requests `rate` admits at once. Default: its count."""
    quota: str | Derive[str] | None
    """A limit for each calendar period in UTC, such as "1000/month", with or without `rate`. It needs a name in
    `policy`. A function works as for `rate`."""
    authenticate: bool | None
    """Whether a request that no node decides gets 503. Default: only if it needs an API key."""
    key: Derive[Key | None] | None
    """The key for `policy`. If it is empty, a policy that needs one responds with 400. Default: the key in
    `attributes`, or else the client's address. Take it only from what you have authenticated."""
    user: Derive[str | int | UUID | None] | None
    """In place of `key`, for a `rate` or `quota`: counts the user, or the client's address if the result is None or "".
    The key of the user ann is "user:ann", so no name has the key of an address."""
    attributes: Derive[Attributes] | None
    """They are added to `method`, `host`, `route` and `ip`."""
    ip: Derive[str | None] | None
    """The client's address. Default: what the server or framework found, according to the proxies that it trusts.
    With `trusted_networks` or `trusted_proxies`, it is the peer of the connection."""
    trusted_networks: Sequence[str] | None
    """The networks of your proxies, such as "10.0.0.0/8" or "private". The client is the rightmost address outside
    them. A peer without an address, as on a Unix socket, counts as a proxy."""
    trusted_proxies: int | None
    """Alternatively, the number of your proxies that each request passes. No client must be able to bypass them."""
    client_ip_header: str | None
    """The header that these proxies write, such as "Forwarded" or "X-Real-IP". Default: X-Forwarded-For."""
    cost: int | Derive[int] | None
    """The cost in requests. 0 means 1, the default."""
    costs: Amounts | Derive[Amounts] | None
    """The costs in other units."""
    check_only: bool | Derive[bool] | None
    """Check without consuming anything."""
    skip: Derive[bool] | None
    """Selects the requests that bypass the limiter."""
    in_flight: bool | None
    """Hold a reservation until the response ends. Default: if the policies use `in_flight` or `protect`.
    Setting it saves the round trip that finds that out."""
    count_if: Callable[[int], bool] | Callable[[int, Any], bool] | None
    """Selects the statuses that count, such as those of failed logins. A request holds its cost until its
    status is known, so parallel attempts cannot get past the limit. An unhandled exception is status 500, and
    a request whose client leaves first counts. A function that requires a second argument also gets the request."""
    failed: Callable[[int], bool] | None
    """Selects the statuses that are failures for `protect`. Default: 429, and 5xx except 501 and 505."""
    max_wait: float | None
    """Seconds that a request may wait in a queue. Default: what its policy allows."""
    styles: Sequence[HeaderStyle] | None
    """Default: `draft-11` and `x-ratelimit`."""
    on_deny: Callable[[Any, Decision], Any] | None
    """Returns the response to a denied request. The rate limit headers are added to it."""


UNNAMED_QUOTA = (
    "a quota needs a name, under which its counts survive changes of the code: "
    'set the option policy to one, such as "exports"'
)


def validate(options: Options, is_async: bool) -> None:
    check_names(options, Options.__annotations__)
    given = present(options)
    for name, value in given.items():
        if name in ("key", "user", "attributes", "ip", "skip", "count_if", "failed", "on_deny") and not callable(value):
            raise TypeError(f"drossel: the option {name} is {value!r}, want a function")
        if inspect.iscoroutinefunction(value) and (not is_async or name in ("count_if", "failed")):
            raise TypeError(f"drossel: the option {name} is async, want a plain function")
    if "quota" in given and not given.get("policy"):
        raise TypeError(f"drossel: {UNNAMED_QUOTA}")
    in_code: list[str] = [name for name in ("rate", "quota") if name in options]
    if "key" in given and not given.get("policy") and "rate" not in given:
        raise TypeError("drossel: the option key needs a policy or a rate; without one, give attributes instead")
    if "user" in given and ("key" in given or not in_code):
        raise TypeError(
            "drossel: the option user needs a rate or quota, and replaces key; "
            'for a policy, give attributes and key it by "user|ip"'
        )
    for name in in_code or ["policy"]:
        if name in options and not options.get(name):
            raise TypeError(
                f"drossel: the option {name} is empty, as from a variable that is not set, so requests would pass "
                "without this limit; set the option, or omit it"
            )
    _validate_limit_in_code(given)
    check_type("authenticate", given.get("authenticate"), bool)
    if given.get("authenticate") and "attributes" not in given:
        raise TypeError("drossel: the option authenticate needs attributes, with the request's api_key")
    check_type("in_flight", given.get("in_flight"), bool)
    seconds("max_wait", given.get("max_wait", 0))
    styles = given.get("styles", ())
    if not isinstance(styles, list | tuple) or not set(styles) <= set(get_args(HeaderStyle)):
        raise ValueError(f"drossel: styles is {styles!r}, want a list of {', '.join(get_args(HeaderStyle))}")


_parse_cached = lru_cache(maxsize=1024)(parse_windows)  # a rate function is called for each request


def check_rate(rate: object, burst: int | None, what: str) -> None:
    """Raises ValueError if a node would reject the rate."""
    windows = (_parse_cached if isinstance(rate, str) else parse_windows)(rate, what)
    if windows[0].algorithm == "sliding" and burst not in (None, windows[0].amount):
        raise ValueError(f"drossel: {what} is a sliding window, which has no burst: remove that option")


def _validate_limit_in_code(given: Json) -> None:
    check_type("burst", given.get("burst"), int)
    if "burst" in given and "rate" not in given:
        raise TypeError("drossel: the option burst needs a rate")
    if "rate" not in given and "quota" not in given:
        return
    for name, parse in (("rate", parse_windows), ("quota", parse_quota)):
        if name in given and not callable(given[name]):
            check_type(name, given[name], str)
            # A lesser mistake, such as an unknown unit, fails only its route, and must not keep the app from starting.
            if not re.fullmatch(r" *\d[^/]*(/| per )[^/;]+", given[name]):
                parse(given[name])
    for name in ("attributes", "costs", "in_flight"):
        if given.get(name):
            raise TypeError(f"drossel: the option {name} needs a policy in the policy file, in place of rate or quota")
