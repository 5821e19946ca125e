"""The field `http` of a decision that no node has made."""

import base64
import json
from collections.abc import Sequence
from functools import lru_cache

from ._errors import invalid
from ._headers import DEFAULT_STYLES, Report, format_headers, whole_seconds
from ._request import Json, dumps, present

# The styles in the order of their numbers in an admission. Two of one group set the same header.
_GROUPS = {
    "none": "none",
    "draft-11": "draft",
    "x-ratelimit": "x",
    "draft-07": "draft",
    "draft-06": "draft",
    "github": "x",
    "envoy-draft-03": "x",
    "openai": "openai",
    "draft-12": "draft",
}
_STYLES = list(_GROUPS)

REASONS = {
    "wait_too_long": "the wait would be too long",
    "queue_full": "too many requests are waiting",
    "kept_back": "the rest of the quota is reserved for higher tiers",
    "banned": "a limit was exceeded, so requests are blocked for a while",
    "out_of_credits": "the prepaid balance does not cover it",
    "paused": "such requests are paused for a while",
    "reserved": "requests in flight have reserved the rest of the budget",
}
"""The refusals that are due to a key's usage, and how a response describes them."""

# The values of Go's policy.DecidedBy whose decisions have the numbers of a limit.
_OWNER = 1
_BINDING = (_OWNER, 2, 3, 4, 5, 10)


class Responder:
    """An admission has the format of Go's nested.Summary, because nodes and clients read each other's."""

    def __init__(self, request: Json) -> None:
        """Raises if the request is invalid, so create it before anything is charged."""
        styles = request.get("styles")
        self._styles: Sequence[str] = DEFAULT_STYLES
        self._outer: list[Json] = []
        self._is_reported = True
        if styles is None and not request.get("outer"):
            return
        if styles is None:
            styles = DEFAULT_STYLES
        groups = {_GROUPS.get(style) for style in styles}
        if None in groups or len(groups) < len(styles):
            raise invalid(
                f"http.styles: want some of {', '.join(_STYLES)}, of which no two set the same header", is_mistake=True
            )
        self._styles, self._outer = _decode_admission(request.get("outer"))
        self._is_reported = any(style != "none" for style in styles)
        if self._is_reported:
            self._styles = [*styles, *(style for style in self._styles if _GROUPS[style] not in groups)]

    def allow(self, policy: str, windows: list[Report]) -> Json:
        limits = list(map(dumps, self._outer))
        for r in windows if self._is_reported else ():
            limits.append(_encode_limit(policy, r))
        return {
            "headers": self._headers(windows),
            "admission": _encode_admission(self._styles, limits) if limits else None,
        }

    def deny(
        self,
        policy: str,
        r: Report,
        refusal: str | None,
        denial: str | None = None,
        windows: list[Report] | None = None,
    ) -> Json:
        """`windows` has all limits of the request, of which `r` has denied it."""
        detail = f"The request is refused: {REASONS[refusal]}." if refusal else "The quota is used up for now."
        if r.retry_after is None and refusal != "out_of_credits":
            detail = "The quota does not cover this request, and waiting does not help."
        headers = {
            **self._headers([r._replace(remaining=0) if refusal and each is r else each for each in windows or [r]]),
            "Retry-After": None if r.retry_after is None else str(whole_seconds(r.retry_after)),
            "X-Ratelimit-Denial": denial,
            "Content-Type": "application/problem+json",
            "Cache-Control": "no-store",
        }
        body = {
            "type": "https://iana.org/assignments/http-problem-types#quota-exceeded",
            "title": "Too many requests",
            "status": 429,
            "detail": detail,
            "violated-policies": [_shown_name(policy, r.name)],
            "refusal": refusal,
            "denial": denial,
        }
        return {"status": 429, "headers": present(headers), "body": json.dumps(present(body), separators=(",", ":"))}

    def _headers(self, own: list[Report]) -> dict[str, str]:
        if not self._outer:
            return format_headers(self._styles, own if self._is_reported else [])
        outer = [_to_report(limit) for limit in self._outer if limit.get("d") in _BINDING and limit.keys() & {"n", "q"}]
        headers = format_headers(self._styles, [*outer, *own] if self._is_reported else outer)
        if any(limit.get("s") for limit in self._outer):
            headers["X-RateLimit-Shadow"] = "denied"
        return headers


def _shown_name(policy: str, name: str) -> str:
    """Is Go's policy.ShownLimitName: the user's name of a limit in code takes the place of "inline"."""
    return policy + name.removeprefix("inline") if policy and name.partition("-")[0] == "inline" else name


def _to_report(limit: Json) -> Report:
    return Report(
        allowed=True,
        name=limit.get("n") or limit.get("p") or "default",
        unit=limit.get("u", ""),
        limit=limit.get("q", 0),
        remaining=limit.get("r", 0),
        window=limit.get("w", 0),
        reset_after=limit.get("t", 0),
        refills=limit.get("f", False),
    )


def _encode_limit(policy: str, r: Report) -> bytes:
    """Returns a JSON object that lacks the fields with zero values."""
    text = _constant_fields(policy, r.name, r.unit, r.refills, r.limit, r.window)
    if r.remaining:
        text += b',"r":%d' % r.remaining
    if r.reset_after:
        text += b',"t":%d' % r.reset_after
    return text + b"}"


@lru_cache(maxsize=1024)
def _constant_fields(policy: str, name: str, unit: str, refills: bool, limit: int, window: int) -> bytes:
    fields = {"p": policy, "n": name, "u": unit, "d": _OWNER, "f": refills, "q": limit, "w": window}
    return dumps({name: value for name, value in fields.items() if value}).removesuffix(b"}")


def _encode_admission(styles: Sequence[str], limits: list[bytes]) -> str:
    summary = b'{"l":[%b],"s":"%b"}' % (b",".join(limits), _encode_styles(*styles))
    return base64.urlsafe_b64encode(summary).rstrip(b"=").decode()


@lru_cache(maxsize=64)
def _encode_styles(*styles: str) -> bytes:
    return base64.b64encode(bytes(map(_STYLES.index, styles)))


def _decode_admission(text: str | None) -> tuple[list[str], list[Json]]:
    if not text:
        return [], []
    try:
        summary = json.loads(base64.urlsafe_b64decode(text + "=" * (-len(text) % 4)))
        return [_STYLES[n] for n in base64.b64decode(summary["s"]) if n < len(_STYLES)], list(summary["l"])
    except ValueError, KeyError, TypeError:
        raise invalid("http.outer: want the http.admission of an earlier response", is_mistake=True) from None
