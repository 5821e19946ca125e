"""The part of the middleware that all frameworks share."""

import inspect
import time
from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias, TypedDict, TypeVar, get_args

from ._async import AsyncDrossel, AsyncReservation
from ._cluster import IsAbandoned
from ._decision import Decision, HttpResponse
from ._errors import DrosselError
from ._hold import Hold
from ._outcome import Admission, Attempt, Reserved, Rules
from ._request import (
    ANY_WAIT,
    Amounts,
    Attributes,
    CheckOptions,
    HeaderStyle,
    HttpRequest,
    Key,
    check_names,
    check_type,
    encode,
    present,
    seconds,
)
from ._sync import Drossel, Reservation

T = TypeVar("T")

Derive: TypeAlias = Callable[[Any], T | Awaitable[T]]
"""A function of the request. Only with ASGI may it be async."""


class Options(TypedDict, total=False):
    """The options of a middleware. Functions get the ASGI scope, the WSGI environ, or the framework's request."""

    policy: str | Derive[str | None] | None
    """Default: all policies that match `attributes` and the request's `method`, `host`, `route` and `ip`."""
    key: Derive[Key | None] | None
    """The key for `policy`. If it is empty, a policy that needs one responds with 400. Default: the key in
    `attributes`, or else the client's address. Take it only from what you have authenticated."""
    attributes: Derive[Attributes] | None
    """They are added to `method`, `host`, `route` and `ip`."""
    ip: Derive[str | None] | None
    """The client's address. Default: what the server or framework found, according to the proxies that it trusts."""
    cost: int | Derive[int] | None
    """The cost in requests. 0 means 1, the default."""
    costs: Amounts | Derive[Amounts] | None
    """The costs in other units."""
    check_only: bool | Derive[bool] | None
    """Check without consuming anything."""
    skip: Derive[bool] | None
    """Selects the requests that bypass the limiter."""
    in_flight: bool | None
    """Hold a reservation until the response ends. Set it if the policies use `in_flight` or `protect`."""
    count_if: Callable[[int], bool] | Callable[[int, Any], bool] | None
    """Selects the statuses that count, such as those of failed logins. A request holds its cost until its
    status is known, so parallel attempts cannot get past the limit. One without a response counts.
    A function that requires a second argument also gets the request."""
    failed: Callable[[int], bool] | None
    """Selects the statuses that are failures for `protect`. Default: 429, and 5xx except 501 and 505."""
    max_wait: float | None
    """Seconds that a request may wait in a queue. Default: what its policy allows."""
    styles: Sequence[HeaderStyle] | None
    """Default: `draft-11` and `x-ratelimit`."""
    on_deny: Callable[[Any, Decision], Any] | None
    """Returns the response to a denied request. The rate limit headers are added to it."""


class Incoming(NamedTuple):
    """What a framework knows about a request."""

    method: str
    host: str
    path: str
    ip: str


class _Charge(NamedTuple):
    """A call that has admitted the request."""

    bucket: object
    costs: object
    check_only: bool
    options: Options

    def covers(self, inner: "_Charge") -> bool:
        """Reports whether it has charged all that `inner` would, for a bucket that both use."""
        return (
            self.costs == inner.costs
            and (inner.check_only or not self.check_only)
            and (self.options is inner.options or not self.options.get("count_if"))
            and bool(self.options.get("in_flight")) == bool(inner.options.get("in_flight"))
        )


_PASSAGE = "drossel.passage"


@dataclass
class Passage:
    """What the middlewares that a request has passed have done."""

    decision: Decision | None = None
    http: HttpResponse = field(default_factory=HttpResponse)  # a node's latest, which covers outer middlewares too
    charges: list[_Charge] = field(default_factory=list)
    excused: bool = False  # a middleware has ended the request, which is not a failure of the backend

    def missing_headers(self, present_names: set[str]) -> list[tuple[str, str]]:
        """Returns the headers to add to a response that has the given ones, in lower case."""
        skipped = {*present_names, "content-type"}
        return [(name, value) for name, value in self.http.headers.items() if name.lower() not in skipped]


def passage_of(store: MutableMapping[str, Any]) -> Passage:
    passage: Passage = store.setdefault(_PASSAGE, Passage())
    return passage


def decision_in(store: Mapping[str, Any]) -> Decision | None:
    passage: Passage | None = store.get(_PASSAGE)
    return passage.decision if passage else None


class Verdict(NamedTuple):
    """With a refusal, send that as the response. Otherwise serve the request, and end any admission."""

    refusal: HttpResponse | None = None
    custom: Any = None  # what on_deny has returned, which replaces the refusal
    admission: Admission | None = None


_GONE = HttpResponse(status=503)
_PLAIN = {"Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff"}
_BAD_REQUEST = HttpResponse(status=400, headers=_PLAIN, body="Bad Request\n")
_MISCONFIGURED = HttpResponse(status=500, headers=_PLAIN, body="Internal Server Error\n")


class Guard:
    """Decides the requests of one middleware."""

    def __init__(self, drossel: Drossel | AsyncDrossel, kind: type, options: Options) -> None:
        if not isinstance(drossel, kind):
            raise TypeError(f"drossel: this middleware needs a client of type {kind.__name__}")
        self._is_async = kind is AsyncDrossel
        _validate(options, self._is_async)
        self._core = drossel._core
        self._options = options
        self._count_if = _with_request(options.get("count_if") or (lambda _: True))

    async def decide(self, request: Any, passage: Passage, incoming: Incoming, gone: IsAbandoned = None) -> Verdict:
        """Raises if a function among the options does. `gone` reports whether the client has disconnected."""
        options, core = self._options, self._core
        if await self._call(options.get("skip"), request):
            return Verdict()
        policy = await self._call(options.get("policy"), request) or None
        fields = await self._describe(request, policy, incoming, passage.http.admission)
        call, costs = encode(policy, fields, CheckOptions), fields["costs"] or {}
        bucket = (core, call.subject, None if policy else incoming)
        charge = _Charge(bucket, (fields["cost"] or 1, costs), bool(fields["check_only"]), options)
        outer = [other for other in passage.charges if other.bucket == bucket]
        if any(other.covers(charge) for other in outer):
            return Verdict()
        has_slot = any(other.options.get("in_flight") and not other.check_only for other in outer)
        is_attempt = bool(options.get("count_if")) and not charge.check_only

        hold, sent_at = None, time.monotonic()
        try:
            if (is_attempt or options.get("in_flight")) and not charge.check_only and not has_slot:
                call = encode(policy, fields, CheckOptions, begin=True, attempt=is_attempt or None)
                hold = await core.reserve(call, gone)
            decision = passage.decision = self._reservation(hold) if hold else await core.check(call, gone)
        except DrosselError as error:
            passage.excused = True
            return Verdict(self._rejection(error))
        passage.excused |= not decision.allowed
        if decision.degraded and not decision.node:  # no node has decided, so the headers of outer middlewares stay
            return Verdict(None if decision.allowed else decision.http)
        passage.http = decision.http or HttpResponse(status=429)
        if not decision.allowed:
            return Verdict(passage.http, await self._call(options.get("on_deny"), request, decision))
        if not await self._delay(decision.wait, hold, gone):
            return Verdict(_GONE)
        passage.charges.append(charge)

        def counts(status: int) -> bool:
            return self._count_if(status, request)

        if hold:
            rules = Rules(bool(options.get("in_flight")), costs, counts, options.get("failed"), lambda: passage.excused)
            return Verdict(admission=Reserved(hold, rules))
        if is_attempt and not decision.degraded:
            return Verdict(admission=Attempt(counts, lambda: self._refund(policy, fields, sent_at)))
        return Verdict()

    async def _delay(self, wait: float, hold: Hold | None, gone: IsAbandoned) -> bool:
        """Sleeps for a pacer, and reports whether the client is still there. If not, it cancels `hold`."""
        admitted = False
        try:
            if wait:
                await self._core.runtime.sleep(wait)
            admitted = not (gone and gone())
        finally:
            if hold and not admitted:
                await hold.release(None, abandoned=True)
        return admitted

    async def _refund(self, policy: str | None, fields: CheckOptions, sent_at: float) -> None:
        same = {name: fields.get(name) for name in ("key", "attributes", "cost", "costs")}
        try:
            await self._core.refund(policy, same, ago=time.monotonic() - sent_at, http=fields["http"])
        except DrosselError as error:
            self._core.report(error)

    def _rejection(self, error: DrosselError) -> HttpResponse:
        """Responds to a call that a node has rejected. It must not fail open, or a typo would disable the limit."""
        if error.code == "cancelled":
            return _GONE
        if error.code == "too_large" or (error.code == "invalid_argument" and error.reason != "mismatch"):
            return _BAD_REQUEST
        self._core.report(error)
        return _MISCONFIGURED

    def _reservation(self, hold: Hold) -> Decision:
        return (AsyncReservation if self._is_async else Reservation)(**vars(hold.decision), _hold=hold)

    async def _describe(self, request: Any, policy: str | None, incoming: Incoming, outer: str | None) -> CheckOptions:
        options, http = self._options, HttpRequest()
        if has_attributes := not policy or options.get("attributes"):
            http = HttpRequest(method=incoming.method, host=incoming.host, path=incoming.path)
        if (styles := options.get("styles")) is not None:
            http["styles"] = styles
        if outer:
            http["outer"] = outer
        has_key = policy and options.get("key")
        key = await self._call(options["key"], request) if has_key else None
        key = None if key == "" else key
        if not has_key or (has_attributes and key is not None):  # the address must not stand in for a missing key
            http["ip"] = await self._call(options.get("ip") or incoming.ip, request) or ""
        max_wait = options.get("max_wait")
        return {
            "key": key,
            "attributes": options.get("attributes") and (await self._call(options["attributes"], request) or {}),
            "cost": await self._call(options.get("cost"), request) or None,
            "costs": await self._call(options.get("costs"), request),
            "check_only": bool(await self._call(options.get("check_only"), request)) or None,
            "max_wait": ANY_WAIT if max_wait is None else max_wait,
            "http": http,
        }

    async def _call(self, option: Any, *args: object) -> Any:
        """Returns the value of an option that may be a function."""
        value = option(*args) if callable(option) else option
        return await value if inspect.isawaitable(value) else value


def _validate(options: Options, is_async: bool) -> None:
    check_names(options, Options.__annotations__)
    given = present(options)
    for name, value in given.items():
        if name in ("key", "attributes", "ip", "skip", "count_if", "failed", "on_deny") and not callable(value):
            raise TypeError(f"drossel: the option {name} is {value!r}, want a function")
        if inspect.iscoroutinefunction(value) and (not is_async or name in ("count_if", "failed")):
            raise TypeError(f"drossel: the option {name} is async, want a plain function")
    if "key" in given and not given.get("policy"):
        raise TypeError("drossel: the option key needs a policy; without one, give attributes instead")
    check_type("in_flight", given.get("in_flight"), bool)
    seconds("max_wait", given.get("max_wait", 0))
    styles = given.get("styles", ())
    if not isinstance(styles, list | tuple) or not set(styles) <= set(get_args(HeaderStyle)):
        raise ValueError(f"drossel: styles is {styles!r}, want a list of {', '.join(get_args(HeaderStyle))}")


def _with_request(count_if: Callable[..., bool]) -> Callable[[int, Any], bool]:
    """Passes the request only to a function that requires it. A default, as in `lambda s, codes=codes`, stays."""
    try:
        inspect.signature(count_if).bind(200)
    except TypeError:
        return count_if
    except ValueError:
        pass  # a built-in without a signature, such as {401}.__contains__
    return lambda status, _: count_if(status)


def header_text(raw: bytes) -> str:
    """Decodes the value of a header, so that it names the same key as in a client of another language."""
    return raw.decode("utf-8", "backslashreplace")
