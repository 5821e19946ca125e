"""The part of the middleware that all frameworks share."""

import inspect
import weakref
from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias, TypedDict, TypeVar, get_args

from ._async import AsyncDrossel, AsyncReservation
from ._cluster import IsAbandoned
from ._decision import Decision, HttpResponse
from ._errors import DrosselError
from ._hold import Hold, outcome
from ._request import (
    ANY_WAIT,
    Amounts,
    Attributes,
    CheckOptions,
    HeaderStyle,
    HttpRequest,
    Key,
    check_names,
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
    count_if: Callable[[int], bool] | None
    """Selects the statuses that count, such as those of failed logins. A request holds its cost until its
    status is known, so parallel attempts cannot get past the limit. One without a response counts."""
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


_PASSAGE = "drossel.passage"


@dataclass
class Passage:
    """What the middlewares that a request has passed have done."""

    decision: Decision | None = None
    headers: Mapping[str, str] = field(default_factory=dict)  # of a denial, or else of the tightest limit
    share: float | None = None  # what remains of that limit
    calls: list[object] = field(default_factory=list)
    excused: bool = False  # a middleware has ended the request, which is not a failure of the backend

    def note(self, decision: Decision) -> None:
        self.decision = decision
        headers = decision.http.headers if decision.http else {}
        share = decision.remaining / max(decision.limit, 1)
        if not decision.allowed or (headers and (self.share is None or share < self.share)):
            self.headers = {name: value for name, value in headers.items() if name != "Content-Type"}
            self.share = share

    def missing_headers(self, present_names: set[str]) -> list[tuple[str, str]]:
        """Returns the headers to add to a response that has the given ones, in lower case."""
        return [(name, value) for name, value in self.headers.items() if name.lower() not in present_names]


def passage_of(store: MutableMapping[str, Any]) -> Passage:
    passage: Passage = store.setdefault(_PASSAGE, Passage())
    return passage


def decision_in(store: Mapping[str, Any]) -> Decision | None:
    passage: Passage | None = store.get(_PASSAGE)
    return passage.decision if passage else None


class Admission:
    """The reservation of an admitted request. If it is dropped without an end, the reservation expires."""

    def __init__(self, hold: Hold, options: Options, costs: Amounts, passage: Passage) -> None:
        self._hold = hold
        self._options = options
        self._costs = costs
        self._passage = passage
        self._status: int | None = None
        self._ended = False
        weakref.finalize(self, hold.orphan)

    async def start(self, status: int) -> None:
        """Notes that the response starts. A request that holds no slot ends now."""
        self._status = status
        if not self._options.get("in_flight"):
            await self.end()

    async def end(self, error: BaseException | None = None) -> None:
        """Settles or cancels the reservation. Only the first call counts."""
        if self._ended:
            return
        self._ended = True
        counts, flags = True, outcome(error)
        try:
            if self._status is not None:
                counts = (self._options.get("count_if") or _always)(self._status)
                flags = {"failed": flags["failed"] or (self._options.get("failed") or _is_failure)(self._status)}
            elif error is None:
                flags = {"abandoned": True}
        finally:  # the reservation also ends if those functions raise
            if self._passage.excused or self._hold.lost.is_set():
                flags = {}
            await self._hold.release(self._used(counts), **flags)

    def _used(self, counts: bool) -> Amounts | None:
        """Returns what to charge, or None to cancel."""
        units = self._hold.costs.keys() - {"requests"}
        if counts:  # as in a check, the declared costs are charged, and not their estimate
            return {unit: int(self._costs.get(unit, 0)) for unit in units}
        if self._options.get("in_flight"):  # protect learns nothing from a cancellation
            return dict.fromkeys([*units, "requests"], 0)
        return None


def _always(status: int) -> bool:
    return True


def _is_failure(status: int) -> bool:
    return status == 429 or (status >= 500 and status not in (501, 505))


class Verdict(NamedTuple):
    """With a refusal, send that as the response. Otherwise serve the request, and end any admission."""

    refusal: HttpResponse | None = None
    custom: Any = None  # what on_deny has returned, which replaces the refusal
    admission: Admission | None = None


_GONE = HttpResponse(status=503)
_BAD_REQUEST = HttpResponse(
    status=400,
    headers={"Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff"},
    body="Bad Request\n",
)


class Guard:
    """Decides the requests of one middleware."""

    def __init__(self, drossel: Drossel | AsyncDrossel, kind: type, options: Options) -> None:
        if not isinstance(drossel, kind):
            raise TypeError(f"drossel: this middleware needs a client of type {kind.__name__}")
        self._is_async = kind is AsyncDrossel
        _validate(options, self._is_async)
        self._core = drossel._core
        self._options = options

    async def decide(self, request: Any, passage: Passage, incoming: Incoming, gone: IsAbandoned = None) -> Verdict:
        """Raises for mistakes in the configuration. `gone` reports whether the client has disconnected."""
        options = self._options
        if await self._call(options.get("skip"), request):
            return Verdict()
        policy = await self._call(options.get("policy"), request) or None
        fields = await self._describe(request, policy, incoming)
        reserves = bool(options.get("in_flight") or options.get("count_if")) and not fields["check_only"]
        attempt = reserves and bool(options.get("count_if"))
        call = encode(policy, fields, CheckOptions, begin=reserves or None, attempt=attempt or None)
        identity = (self._core, call.body, reserves and options.get("count_if"))
        if identity in passage.calls:
            return Verdict()  # an outer middleware has charged the same
        passage.calls.append(identity)

        try:
            hold = await self._core.reserve(call, gone) if reserves else None
            decision = self._reservation(hold) if hold else await self._core.check(call, gone)
        except DrosselError as error:
            passage.excused = True
            return Verdict(_rejection(error))
        passage.note(decision)
        if not decision.allowed:
            passage.excused = True
            custom = await self._call(options.get("on_deny"), request, decision)
            return Verdict(decision.http or HttpResponse(status=429), custom)

        admitted = False
        try:
            if decision.wait:
                await self._core.runtime.sleep(decision.wait)
            admitted = not (gone and gone())
        finally:
            if hold and not admitted:
                await hold.release(None, abandoned=True)
        if not admitted:
            return Verdict(_GONE)
        return Verdict(admission=Admission(hold, options, fields["costs"] or {}, passage) if hold else None)

    def _reservation(self, hold: Hold) -> Decision:
        return (AsyncReservation if self._is_async else Reservation)(**vars(hold.decision), _hold=hold)

    async def _describe(self, request: Any, policy: str | None, incoming: Incoming) -> CheckOptions:
        options, key = self._options, None
        http = HttpRequest() if policy else HttpRequest(method=incoming.method, host=incoming.host, path=incoming.path)
        if (styles := options.get("styles")) is not None:
            http["styles"] = styles
        if policy and options.get("key"):
            key = await self._call(options["key"], request)
        else:
            http["ip"] = await self._call(options.get("ip") or incoming.ip, request) or ""
        max_wait = options.get("max_wait")
        return {
            "key": None if key == "" else key,
            "attributes": await self._call(options.get("attributes"), request),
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
    seconds("max_wait", given.get("max_wait", 0))
    # The node would reject each request, and its client would be blamed with status 400.
    styles = given.get("styles", ())
    if not isinstance(styles, list | tuple) or not set(styles) <= set(get_args(HeaderStyle)):
        raise ValueError(f"drossel: styles is {styles!r}, want a list of {', '.join(get_args(HeaderStyle))}")


def _rejection(error: DrosselError) -> HttpResponse:
    """Responds to errors that the client has caused, and raises the others. Neither may fail open."""
    if error.code == "cancelled":
        return _GONE
    if error.code == "too_large" or (error.code == "invalid_argument" and error.reason != "mismatch"):
        return _BAD_REQUEST
    raise error


def header_text(raw: bytes) -> str:
    """Decodes the value of a header, so that it names the same key as in a client of another language."""
    return raw.decode("utf-8", "backslashreplace")
