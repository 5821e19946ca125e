"""Typed calls for a backend: customers, API keys, overrides, usage and credits.

Usage:
    admin = Admin(["http://127.0.0.1:7080"], token=token)
    admin.set_customer("acme", tier="pro")
    secret = admin.create_api_key(tenant="acme").secret
"""

import math
import re
import ssl
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from functools import wraps
from typing import Any, Concatenate, Literal, Self, TypedDict, Unpack
from urllib.parse import quote, urlencode
from uuid import UUID

from ._cluster import Cluster, Request
from ._core import DEFAULT_URL
from ._decision import Decision, to_decision
from ._errors import DrosselError, logger
from ._records import (
    ApiKey,
    Credits,
    Customer,
    CustomerView,
    HistoryRow,
    LimitUsage,
    NewApiKey,
    Override,
    OverrideChange,
    Page,
    Usage,
    UsageHistory,
    load,
    load_page,
)
from ._request import (
    Amounts,
    Attributes,
    Json,
    Key,
    attribute_texts,
    check_names,
    dumps,
    encode,
    key_fields,
    key_part,
    present,
    seconds,
)
from ._runtime import Local, Runtime, Tasks, Threads, run
from ._slots import Slots

__all__ = [
    "Admin",
    "ApiKey",
    "ApiKeyFields",
    "AsyncAdmin",
    "Credits",
    "Customer",
    "CustomerView",
    "HistoryRow",
    "LimitUsage",
    "NewApiKey",
    "Override",
    "OverrideChange",
    "Page",
    "Usage",
    "UsageHistory",
]


_DEFAULT_TIMEOUT = 30.0
_MAX_CONNECTIONS = 16

_ALL: Any = object()
"""The default of a filter. None would let a missing ID select all customers."""


class ApiKeyFields(TypedDict, total=False):
    """In an update, None leaves a field as it is, and an empty value clears it."""

    user: str | int | UUID | None
    tenant: str | int | UUID | None
    tier: str | None
    name: str | None
    addresses: Sequence[str] | None
    """The networks from which the key works."""
    expires_at: datetime | Literal[""] | None


class _Charge(TypedDict, total=False):
    attributes: Attributes | None
    cost: int | None
    costs: Amounts | None
    request_id: str | UUID | None
    """An idempotency key. With it, a call that times out is repeated at another node."""


class AsyncAdmin:
    """Like `Admin`, for asyncio."""

    _runtime: Callable[[], Runtime] = Tasks

    def __init__(
        self,
        urls: str | Sequence[str] = DEFAULT_URL,
        *,
        token: str | None = None,
        timeout: float = _DEFAULT_TIMEOUT,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        runtime = self._runtime()
        self._cluster = Cluster(runtime, urls, token, seconds("timeout", timeout), tls)
        self._slots = Local(runtime, lambda: Slots(runtime, _MAX_CONNECTIONS))

    async def set_customer(
        self,
        id: str | int | UUID,
        *,
        tier: str | None = None,
        billing_day: int | None = None,
        suspended: bool | None = None,
    ) -> Customer:
        """Creates a customer's record, or changes the given fields. "" and 0 clear a field."""
        fields = {"tier": tier, "billing_day": billing_day, "suspended": suspended}
        answer = await self._send("PATCH", _path("customers", id), fields)
        return load(Customer, answer.get("customer"))

    async def get_customer(self, id: str | int | UUID) -> CustomerView:
        """Returns a customer's record, API keys, usage, overrides and recent denials."""
        return load(CustomerView, await self._get(_path("customers", id)))

    async def delete_customer(self, id: str | int | UUID) -> None:
        """Removes a customer's record. Their API keys keep working."""
        await self._send("DELETE", _path("customers", id))

    async def erase_customer(self, id: str | int | UUID) -> Sequence[str]:
        """Removes a customer's record, API keys, overrides, credits and usage. Returns what may remain elsewhere."""
        answer = await self._send("POST", _path("customers", id, "erase"), {})
        return tuple(answer["stays"])

    async def charge(self, policy: str, customer: str | int | UUID, **options: Unpack[_Charge]) -> Decision:
        """Decides and bills a request of a customer, without their API key. A denial charges nothing."""
        call = encode(policy, options, _Charge)
        return to_decision(
            await self._exchange(Request(_path("customers", customer, "charge"), call.body, call.has_request_id))
        )

    async def refund(
        self, policy: str, customer: str | int | UUID, *, ago: float | None = None, **options: Unpack[_Charge]
    ) -> Decision:
        """Returns the cost of a check or a charge, which was `ago` seconds ago, without the customer's API key."""
        call = encode(policy, options, _Charge, ago=ago)
        return to_decision(
            await self._exchange(Request(_path("customers", customer, "refund"), call.body, call.has_request_id))
        )

    async def list_customers(
        self, *, prefix: str | None = None, after: str | None = None, most: int | None = None
    ) -> Page[Customer]:
        """Returns a page of the customers that have a record."""
        return load_page(Customer, await self._get("/v1/customers", prefix=prefix, after=after, most=most), "customers")

    async def create_api_key(self, **fields: Unpack[ApiKeyFields]) -> NewApiKey:
        """Generates and registers an API key. It is not repeated after a timeout."""
        return load(NewApiKey, await self._send("POST", "/v1/api-keys/generate", _api_key(fields), idempotent=False))

    async def update_api_key(self, hash: str, **fields: Unpack[ApiKeyFields]) -> ApiKey:
        """Changes the given fields of an API key."""
        answer = await self._send("PATCH", _api_key_path(hash), _api_key(fields))
        return load(ApiKey, answer.get("key"))

    async def rotate_api_key(self, hash: str, *, grace: float = 0) -> NewApiKey:
        """Replaces an API key by a new one with the same settings. The old one works for `grace` seconds."""
        fields = {"grace": f"{seconds('grace', grace):f}s"}
        return load(NewApiKey, await self._send("POST", _api_key_path(hash) + "/rotate", fields, idempotent=False))

    async def revoke_api_key(self, hash: str) -> None:
        """Makes an API key invalid."""
        await self._send("DELETE", _api_key_path(hash))

    async def list_api_keys(
        self, *, tenant: str | None = _ALL, user: str | None = _ALL, after: str | None = None, most: int | None = None
    ) -> Page[ApiKey]:
        """Returns a page of the API keys of a tenant, of a user, or of everyone."""
        answer = await self._get("/v1/api-keys", **_filters(tenant=tenant, user=user), after=after, most=most)
        return load_page(ApiKey, answer, "keys")

    async def set_override(
        self,
        policy: str,
        key: Key,
        *,
        rate: str | None = None,
        quota: str | None = None,
        tier: str | None = None,
        limits: Mapping[str, Any] | Sequence[Mapping[str, Any]] | None = None,
        unlimited: bool | None = None,
        expires_at: datetime | None = None,
    ) -> OverrideChange:
        """Gives a key a tier, no limit, or limits such as `{"requests": "50/s"}`. A list removes its other limits.

        `rate` and `quota` change the key's limit of that kind. A limit in code takes only those and `unlimited`.
        """
        amounts = {"rate": rate, "quota": quota, "unlimited": unlimited}
        fields = {**amounts, "tier": tier, "limits": limits, "expires_at": _time(expires_at)}
        return load(OverrideChange, await self._send("PUT", _path("limits", policy, *_parts(key)), fields))

    async def get_override(self, policy: str, key: Key) -> Json | None:
        """Returns a key's override, such as `{"tier": "gold"}`, or None if it has none."""
        try:
            answer = await self._get(_path("limits", policy, *_parts(key)))
        except DrosselError as error:
            if error.reason == "no_override":
                return None
            raise
        return answer.get("limits")

    async def delete_override(self, policy: str, key: Key) -> OverrideChange:
        """Returns a key to the limits of its policy."""
        return load(OverrideChange, await self._send("DELETE", _path("limits", policy, *_parts(key))))

    async def list_overrides(
        self, policy: str | None = None, *, prefix: str | None = None, after: str | None = None, most: int | None = None
    ) -> Page[Override]:
        """Returns a page of the overrides."""
        answer = await self._get("/v1/limits", policy=policy, prefix=prefix, after=after, most=most)
        return load_page(Override, answer, "keys")

    async def usage(self, policy: str, key: Key = (), *, attributes: Attributes | None = None) -> Usage:
        """Returns how much of its limits a key has used. It consumes nothing."""
        pairs = [f"{name}={value}" for name, value in attribute_texts(attributes or {}).items()]
        return load(Usage, await self._get("/v1/usage", policy=policy, key=_parts(key), attr=pairs))

    async def usage_history(
        self,
        policy: str,
        *,
        subject: str | None = _ALL,
        from_: date | None = None,
        until: date | None = None,
        by: Sequence[Literal["day", "subject", "model"]] = ("subject",),
    ) -> UsageHistory:
        """Returns the totals of a range of UTC days, by default this month. `until` is exclusive."""
        query = {
            **_filters(subject=subject),
            "from": from_,
            "until": until,
            "by": by if isinstance(by, str) else ",".join(by),
        }
        return load(UsageHistory, await self._get("/v1/usage/history", policy=policy, **query))

    async def add_credits(self, policy: str, key: Key, amount: Decimal | int | str, *, id: str | int | UUID) -> Credits:
        """Tops up a prepaid balance, once per `id`, such as that of the payment. After an error, repeat the call."""
        if isinstance(amount, bool) or not isinstance(amount, Decimal | int | str):
            raise TypeError(f'drossel: amount is {amount!r}, want an exact number: a Decimal, an int or "19.99"')
        text = format(amount, "f") if isinstance(amount, Decimal) else str(amount)
        fields = {"policy": policy, **key_fields(key), "amount": text, "id": key_part(id)}
        return load(Credits, await self._send("POST", "/v1/credits", fields))

    async def aclose(self) -> None:
        """Closes the idle connections."""
        self._cluster.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _get(self, path: str, **query: object) -> Json:
        return await self._send("GET", f"{path}?{urlencode(present(query), doseq=True)}".removesuffix("?"))

    async def _send(self, method: str, path: str, fields: Json | None = None, idempotent: bool = True) -> Json:
        request = Request(path, b"" if fields is None else dumps(present(fields)), idempotent, method=method)
        return await self._exchange(request)

    async def _exchange(self, request: Request) -> Json:
        slots = self._slots.get()
        queued_at = time.monotonic()
        await slots.acquire("", math.inf)
        try:
            answer = await self._cluster.send(request, queued_at)
        finally:
            slots.release("")
        if warning := answer.get("warning"):
            logger.warning("drossel: %s", warning)
        return answer


class _BlockingCalls(AsyncAdmin):
    _runtime = Threads


def _blocking[**P, T](
    call: Callable[Concatenate[AsyncAdmin, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Admin, P], T]:
    @wraps(call)
    def method(self: Admin, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(call(self._calls, *args, **kwargs))

    return method


class Admin:
    """Manages customers from your backend. Create one, and share it between threads.

    The arguments are those of `Drossel`. If the daemons have `--admin`, pass those addresses. A
    call that fails raises a `DrosselError`, and a node's warning goes to the logger `drossel`.
    """

    def __init__(
        self,
        urls: str | Sequence[str] = DEFAULT_URL,
        *,
        token: str | None = None,
        timeout: float = _DEFAULT_TIMEOUT,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._calls = _BlockingCalls(urls, token=token, timeout=timeout, tls=tls)

    set_customer = _blocking(AsyncAdmin.set_customer)
    get_customer = _blocking(AsyncAdmin.get_customer)
    delete_customer = _blocking(AsyncAdmin.delete_customer)
    erase_customer = _blocking(AsyncAdmin.erase_customer)
    charge = _blocking(AsyncAdmin.charge)
    refund = _blocking(AsyncAdmin.refund)
    list_customers = _blocking(AsyncAdmin.list_customers)
    create_api_key = _blocking(AsyncAdmin.create_api_key)
    update_api_key = _blocking(AsyncAdmin.update_api_key)
    rotate_api_key = _blocking(AsyncAdmin.rotate_api_key)
    revoke_api_key = _blocking(AsyncAdmin.revoke_api_key)
    list_api_keys = _blocking(AsyncAdmin.list_api_keys)
    set_override = _blocking(AsyncAdmin.set_override)
    get_override = _blocking(AsyncAdmin.get_override)
    delete_override = _blocking(AsyncAdmin.delete_override)
    list_overrides = _blocking(AsyncAdmin.list_overrides)
    usage = _blocking(AsyncAdmin.usage)
    usage_history = _blocking(AsyncAdmin.usage_history)
    add_credits = _blocking(AsyncAdmin.add_credits)
    close = _blocking(AsyncAdmin.aclose)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _parts(key: Key) -> list[str]:
    parts = [key_part(part) for part in (key if isinstance(key, list | tuple) else [key])]
    if "" in parts:
        raise ValueError("drossel: the key is empty")
    return parts


def _path(route: str, *names: object) -> str:
    """Also escapes dots, so that the name ".." cannot select another route."""
    segments = [quote(key_part(name), safe="").replace(".", "%2E") for name in names]
    if "" in segments:
        raise ValueError(f"drossel: a name or key for /v1/{route} is empty")
    return "/".join(["/v1", route, *segments])


def _api_key_path(hash: str) -> str:
    if not re.fullmatch("[0-9a-fA-F]{64}", hash):  # a secret in a URL would end up in the logs of proxies
        raise ValueError("drossel: want the hash of the API key, as in ApiKey.hash, and not its secret")
    return _path("api-keys", hash)


def _api_key(fields: ApiKeyFields) -> Json:
    check_names(fields, ApiKeyFields.__annotations__)
    given = present(fields)
    owners = {name: key_part(given[name]) for name in given.keys() & {"user", "tenant"}}
    return {**given, **owners, "expires_at": _time(given.get("expires_at"))}


def _time(value: datetime | str | None) -> str | None:
    if value is None or isinstance(value, str):
        return value
    if not isinstance(value, datetime) or value.utcoffset() is None:
        raise ValueError(f"drossel: expires_at is {value!r}, want a datetime with a time zone")
    return value.isoformat()


def _filters(**filters: str | None) -> Json:
    """An empty filter would show one customer the data of all."""
    for name, value in filters.items():
        if value in ("", None):
            raise ValueError(f"drossel: {name} is empty; to select all, leave it out")
    return {name: value for name, value in filters.items() if value is not _ALL}
