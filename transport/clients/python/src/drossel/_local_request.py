"""Validates a call for the local limiter, with the error codes of a node."""

from functools import lru_cache
from typing import NamedTuple

from ._address import address_key
from ._counters import Limit
from ._errors import invalid
from ._request import Json
from ._windows import class_of, parse_rate_and_quota, window_name

_MAX_NAME_BYTES = 128
_MAX_KEY_BYTES = 4096
_MAX_PARTS = 16
_MAX_TOKENS = 2**53
_LIMIT_FIELDS = {"rate", "burst", "quota"}
_TEXT = (str, type(None))


class Window(NamedTuple):
    name: str
    period_class: int
    limit: Limit
    capacity: int  # of the limit, like span, which is its window
    span: int
    refills: bool


def limits_of(body: Json) -> tuple[Window, ...]:
    """Returns the windows of a call: those of its rate, shortest first, and then its quota."""
    is_mistake = "http" in body
    limit = body["limit"]
    if not isinstance(limit, dict) or not limit.keys() <= _LIMIT_FIELDS:
        raise invalid("limit: want a rate, a quota or both, and optionally a burst", is_mistake)
    rate = limit.get("rate")
    burst = limit.get("burst")
    quota = limit.get("quota")
    is_hashable = type(rate) in _TEXT and type(quota) in _TEXT and (burst is None or type(burst) is int)
    try:
        return (_windows if is_hashable else _windows.__wrapped__)(rate, burst, quota)
    except ValueError as error:
        raise invalid(f"limit: {error}", is_mistake) from None


@lru_cache(maxsize=1024)
def _windows(text: object, burst: object, quota: object) -> tuple[Window, ...]:
    rate, *longer = parse_rate_and_quota(text, quota)
    if rate.algorithm == "quota" and burst is not None:
        raise ValueError("burst needs a rate")
    if burst is None:
        burst = rate.amount
    if (
        type(burst) is not int
        or not 0 <= burst <= _MAX_TOKENS
        or (rate.algorithm == "sliding" and burst != rate.amount)
    ):
        raise ValueError(f"burst is {burst!r}, want 0 to 2^53, and none for a sliding window")
    limits = [Limit(*rate, burst), *(Limit(*window, window.amount) for window in longer)]
    return tuple(_window(limit, is_alone=not longer) for limit in limits)


def _window(limit: Limit, is_alone: bool) -> Window:
    amount, period, algorithm, _ = limit
    name, span = window_name(period, algorithm, is_alone), limit.window()
    return Window(
        name, class_of(amount, period, algorithm), limit, limit.capacity(), span, limit.refills() and span > 0
    )


def cost_of(body: Json) -> int:
    if "cost" not in body and "costs" not in body:
        return 1
    cost = body.get("cost", 0)
    costs = body.get("costs", {})
    if others := sorted(costs.keys() - {"requests"}):
        raise invalid(f"costs has {', '.join(others)}, but a rate in code counts only requests", is_mistake=True)
    requests: int = costs.get("requests", cost or 1)
    if not 1 <= requests <= _MAX_TOKENS or cost not in (0, requests):
        raise invalid("want a cost of 1 to 2^53, in either cost or costs")
    return requests


def has_key(body: Json) -> bool:
    """Reports whether a call names its key. Only a policy can build one from attributes."""
    return "key" in body or "parts" in body or ("ip" in body.get("http", {}) and "attributes" not in body)


def key_of(body: Json) -> tuple[list[str], str | None]:
    """Returns the name followed by the parts of the key, and the client's address if that is the key."""
    policy = body.get("policy", "")
    if not 0 < _size(policy) <= _MAX_NAME_BYTES:
        raise invalid(f"want a policy name of 1 to {_MAX_NAME_BYTES} bytes: it is the key's namespace")
    if not has_key(body):
        raise invalid("no key: a rate in code needs one")
    parts = [body["key"]] if "key" in body else body.get("parts")
    if parts is not None:
        if len(parts) > _MAX_PARTS or _size("".join(parts)) > _MAX_KEY_BYTES:
            raise invalid(f"want a key of at most {_MAX_PARTS} parts and {_MAX_KEY_BYTES} bytes: hash longer keys")
        return [policy, *parts], None
    address = address_key(body["http"]["ip"] or "")
    if not address:
        raise invalid(
            "http.ip is not an IP address: give the middleware a key, or configure your trusted proxies",
            is_mistake=True,
        )
    return [policy, address], address


def _size(text: str) -> int:
    """Returns the bytes that a node would receive."""
    return len(text) if text.isascii() else len(text.encode(errors="backslashreplace"))
