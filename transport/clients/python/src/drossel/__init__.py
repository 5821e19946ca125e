"""A client of the Drossel rate limiter.

    drossel = Drossel(["http://127.0.0.1:7080"])
    if not drossel.check("api", key="ann").allowed:
        ...

The middleware is in `drossel.asgi` and `drossel.wsgi`. To limit one route, use `drossel.fastapi`,
`drossel.flask`, `drossel.django` or `drossel.rest_framework`. `drossel.testing` has a test double,
and `drossel.admin` manages customers.
"""

from ._async import AsyncDrossel, AsyncReservation
from ._decision import Decision, HttpResponse, Identity
from ._errors import DrosselError
from ._records import LimitUsage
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
    "Identity",
    "InlineLimit",
    "Key",
    "LimitUsage",
    "Reservation",
]
