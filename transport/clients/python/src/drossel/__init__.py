"""A client of the Drossel rate limiter.

    drossel = Drossel(["http://127.0.0.1:7080"])
    if not drossel.check("api", key="ann").allowed:
        ...

The middleware is in `drossel.asgi`, `drossel.wsgi` and `drossel.rest_framework`.
"""

from ._async import AsyncDrossel, AsyncReservation
from ._decision import Decision, HttpResponse
from ._errors import DrosselError
from ._request import Amounts, Attributes, HeaderStyle, HttpRequest, InlineLimit, Key
from ._sync import Drossel, Reservation

__all__ = [
    "Amounts",
    "AsyncDrossel",
    "AsyncReservation",
    "Attributes",
    "Decision",
    "Drossel",
    "DrosselError",
    "HeaderStyle",
    "HttpRequest",
    "HttpResponse",
    "InlineLimit",
    "Key",
    "Reservation",
]
