"""What the decorator for Django and the throttle for Django REST framework share."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any
from urllib.parse import quote

from django.http import HttpResponse

from ._body import Body
from ._guard import Guard, passage_of
from ._incoming import Incoming
from ._outcome import Admission
from ._runtime import run


def decide(guard: Guard, request: Any, ip: str | None, view: Any) -> tuple[Any, Admission | None]:
    """Returns the response if the request is refused, and otherwise any admission for `follow`."""
    match = request.resolver_match  # None if a test calls the view directly
    incoming = Incoming(
        method=request.method,
        host=request.get_host(),
        path=quote(request.path_info),
        ip=ip or "",
        header=lambda name: request.headers.get(name, ""),
        root=request.path.removesuffix(request.path_info),
        view=match.view_name if match else getattr(view, "__qualname__", "view"),
    )
    refusal, custom, admission = run(guard.decide(request, passage_of(request.META), incoming))
    if refusal and custom is None:
        custom = HttpResponse(refusal.body, status=refusal.status, headers=refusal.headers)
    return custom, admission


def follow(request: Any, response: Any, admission: Admission | None) -> Any:
    """Adds the rate limit headers to a response, and ends the admission with its body."""
    for name, value in passage_of(request.META).missing_headers({name.lower() for name in response.headers}):
        response[name] = value
    if admission:
        run(admission.start(response.status_code, response.get("Content-Type", "")))
        if not response.streaming:
            run(admission.end())
        elif getattr(response, "is_async", False):
            response.streaming_content = _AsyncBody(response.streaming_content, admission)
        else:
            response.streaming_content = Body(response.streaming_content, admission, lambda: None)
    return response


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
