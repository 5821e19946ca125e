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
    undeclared_suffix = f":{guard.name_throttle()}"

    # REST framework instantiates the class for each request, without arguments.
    class DrosselThrottle(BaseThrottle):  # type: ignore[misc]
        _drossel_guard = guard

        def allow_request(self, request: Any, view: Any) -> bool:
            # Without NUM_PROXIES, get_ident would trust any X-Forwarded-For.
            ip = request.META.get("REMOTE_ADDR") if api_settings.NUM_PROXIES is None else self.get_ident(request)
            hooks = _ViewHooks(view, request)  # before the decision, because a refusal needs them too
            declared = _declared_guards(request, view)
            _number_rates(declared, request, view)
            # An undeclared throttle has no fixed position in the view, so it needs a name of its own.
            suffix = "" if guard in declared else undeclared_suffix
            refusal, hooks.admission = decide(guard, request, ip, type(view), suffix=suffix)
            if refusal is not None:
                raise _Refused(refusal)
            return True

    return DrosselThrottle


def _declared_guards(request: Any, view: Any) -> list[Guard]:
    """Returns the guards in the `throttle_classes` of the view's route, or else of its class.

    It ignores the instance's attribute, which `get_throttles` may replace for each request.
    """
    view_function = getattr(request.resolver_match, "func", None)
    overrides = getattr(view_function, "initkwargs", {})  # the arguments of as_view() or @action
    classes = overrides.get("throttle_classes", type(view).throttle_classes)
    is_static = isinstance(classes, list | tuple)  # a property may also differ for each request
    return [cls._drossel_guard for cls in classes if hasattr(cls, "_drossel_guard")] if is_static else []


def _number_rates(declared: list[Guard], request: Any, view: Any) -> None:
    """Numbers a view's unnamed rates in the order of their declaration. It is idempotent.

    Such a rate is named after its view and its number, and rates of one name share their counts. By
    default, rates are numbered as they run. If `get_throttles` chose one for GET and another for POST,
    both would then be the first.
    """
    passage = passage_of(request.META, getattr(request, "scope", None))
    for guard in declared:
        if guard.unnamed_rate:
            passage.name_rate(name_of(request, type(view)), guard)


class _Refused(Exception):
    """Carries a refusal's response to `_ViewHooks.handle_exception`.

    If `allow_request` returned False, the status would always be 429, and later throttles would still be charged.
    """


class _ViewHooks:
    """Adds the rate limit headers and ends the admission, although a throttle never sees the response.

    It wraps two methods of the view instance, which serves only this request. The hooks of several
    throttles form a chain. `APIView.dispatch` passes any exception to `handle_exception`, and then
    the response to `finalize_response`. If either raises, there is no response, so the admission
    ends with the error.
    """

    def __init__(self, view: Any, request: Any) -> None:
        self.admission: Admission | None = None  # set if the charge depends on the response, or holds a slot
        self._request = request
        self._handle_exception, view.handle_exception = view.handle_exception, self.handle_exception
        self._finalize_response, view.finalize_response = view.finalize_response, self.finalize_response

    def handle_exception(self, exception: Exception) -> Any:
        if isinstance(exception, _Refused):  # the app's exception handler must not turn it into an error
            return exception.args[0]
        try:
            return self._handle_exception(exception)
        except BaseException as error:
            self._end_admission(error)
            raise

    def finalize_response(self, *args: Any, **kwargs: Any) -> Any:
        try:
            response = self._finalize_response(*args, **kwargs)
        except BaseException as error:
            self._end_admission(error)
            raise
        return follow(self._request, response, self.admission)

    def _end_admission(self, error: BaseException) -> None:
        if self.admission:
            run(self.admission.end(error))
