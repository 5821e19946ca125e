"""A throttle for Django REST framework.

Usage:
    class Orders(APIView):
        throttle_classes = [throttle(drossel, policy="api", key=lambda request: request.user.pk)]
"""

import asyncio
from collections.abc import AsyncIterator
from typing import Any, Unpack
from urllib.parse import quote

from django.http import HttpResponse
from rest_framework.settings import api_settings
from rest_framework.throttling import BaseThrottle

from ._body import Body
from ._decision import Decision
from ._guard import Guard, Incoming, Options, Passage, decision_in, passage_of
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

    class DrosselThrottle(BaseThrottle):  # type: ignore[misc]
        def allow_request(self, request: Any, view: Any) -> bool:
            # Without NUM_PROXIES, get_ident would believe any X-Forwarded-For.
            ip = request.META.get("REMOTE_ADDR") if api_settings.NUM_PROXIES is None else self.get_ident(request)
            incoming = Incoming(request.method, request.get_host(), quote(request.path), ip or "")
            passage = passage_of(request.META)
            hooks = _Hooks(view, passage)
            refusal, custom, hooks.admission = run(guard.decide(request, passage, incoming))
            if refusal and custom is None:
                custom = HttpResponse(refusal.body, status=refusal.status, headers=refusal.headers)
            if refusal:
                raise _Refused(custom)
            return True

    return DrosselThrottle


class _Refused(Exception):
    """Carries a response past the view's handler. Returning False could give no other status than 429."""


class _Hooks:
    """Follows the response, which a throttle does not see, by wrapping two methods of the request's own view."""

    def __init__(self, view: Any, passage: Passage) -> None:
        self.admission: Admission | None = None
        self._passage = passage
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
        for name, value in self._passage.missing_headers({name.lower() for name in response.headers}):
            response[name] = value
        if admission := self.admission:
            run(admission.start(response.status_code, response.get("Content-Type", "")))
            if not response.streaming:
                run(admission.end())
            elif getattr(response, "is_async", False):
                response.streaming_content = _AsyncBody(response.streaming_content, admission)
            else:
                response.streaming_content = Body(response.streaming_content, admission, lambda: None)
        return response

    def _end(self, error: BaseException | None) -> None:
        if self.admission:
            run(self.admission.end(error))


class _AsyncBody:
    """Ends an admission with an asynchronous stream. Django calls `close` in a thread, unless the stream fails."""

    def __init__(self, chunks: AsyncIterator[bytes], admission: Admission) -> None:
        self._chunks = chunks
        self._admission = admission

    async def __aiter__(self) -> AsyncIterator[bytes]:
        try:
            async for chunk in self._chunks:
                yield chunk
        except (Exception, asyncio.CancelledError) as error:
            await asyncio.to_thread(run, self._admission.end(error))
            raise

    def close(self) -> None:
        run(self._admission.end())
