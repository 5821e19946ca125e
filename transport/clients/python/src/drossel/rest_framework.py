"""A throttle for Django REST framework.

Usage:
    class Orders(APIView):
        throttle_classes = [throttle(drossel, policy="api", key=lambda request: request.user.pk)]
"""

from typing import Any, Unpack

from rest_framework.settings import api_settings
from rest_framework.throttling import BaseThrottle

from ._decision import Decision
from ._django import decide, follow, name_of
from ._guard import Guard, decision_in, passage_of
from ._options import Options
from ._outcome import Admission
from ._runtime import run
from ._sync import Drossel

__all__ = ["decision_of", "throttle"]


def decision_of(request: Any) -> Decision | None:
    """Returns the decision of the last throttle that checked a request.

    With `in_flight` or `count_if` it is a `Reservation`.
    """
    return decision_in(request.META)


def throttle(drossel: Drossel, **options: Unpack[Options]) -> type[Any]:
    """Returns a class for a view's `throttle_classes`. A denial ends the request, so later throttles are not charged.

    The functions among the options get the request. `on_deny` returns a response, or raises an
    `APIException`.
    """
    guard = Guard(drossel, Drossel, options)
    own_name = guard.name_throttle()

    class DrosselThrottle(BaseThrottle):  # type: ignore[misc]
        _drossel_guard = guard

        def allow_request(self, request: Any, view: Any) -> bool:
            # Without NUM_PROXIES, get_ident would believe any X-Forwarded-For.
            ip = request.META.get("REMOTE_ADDR") if api_settings.NUM_PROXIES is None else self.get_ident(request)
            hooks = _Hooks(view, request)
            suffix = "" if guard in _number_declared(request, view) else f":{own_name}"
            refusal, hooks.admission = decide(guard, request, ip, type(view), suffix=suffix)
            if refusal is not None:
                raise _Refused(refusal)
            return True

    return DrosselThrottle


def _number_declared(request: Any, view: Any) -> list[Guard]:
    """Numbers the rates that a view declares, and returns their guards.

    `get_throttles` may choose among these and others, so the order in which they run cannot name them.
    """
    routed = getattr(request.resolver_match, "func", None)
    declared = getattr(routed, "initkwargs", {}).get("throttle_classes", type(view).throttle_classes)
    if not isinstance(declared, list | tuple):  # such as a property, which chooses for each request too
        return []
    guards: list[Guard] = [kind._drossel_guard for kind in declared if hasattr(kind, "_drossel_guard")]
    passage = passage_of(request.META, getattr(request, "scope", None))
    for guard in guards:
        if guard.unnamed_rate:
            passage.name_rate(name_of(request, type(view)), guard)
    return guards


class _Refused(Exception):
    """Carries a response past the view's handler. Returning False could give no other status than 429."""


class _Hooks:
    """Follows the response, which a throttle does not see, by wrapping two methods of the request's own view."""

    def __init__(self, view: Any, request: Any) -> None:
        self.admission: Admission | None = None
        self._request = request
        self._handle_exception, view.handle_exception = view.handle_exception, self.handle_exception
        self._finalize_response, view.finalize_response = view.finalize_response, self.finalize_response

    def handle_exception(self, exception: Exception) -> Any:
        if isinstance(exception, _Refused):
            return exception.args[0]
        try:
            return self._handle_exception(exception)
        except BaseException as error:
            self._end(error)
            raise

    def finalize_response(self, *args: Any, **kwargs: Any) -> Any:
        try:
            response = self._finalize_response(*args, **kwargs)
        except BaseException as error:
            self._end(error)
            raise
        return follow(self._request, response, self.admission)

    def _end(self, error: BaseException | None) -> None:
        if self.admission:
            run(self.admission.end(error))
