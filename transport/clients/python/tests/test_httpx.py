"""The transports for httpx, against a real daemon."""

import asyncio
import json
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import anyio
import httpx
import httpx2
import pytest
from conftest import PATIENCE, RESERVED
from test_daemon import eventually
from test_daemon import url as url

from drossel import AsyncDrossel, Drossel, DrosselError
from drossel import httpx2 as drossel_httpx2
from drossel._retry_after import requested_pause
from drossel.httpx import AsyncPacedTransport, LimitedError, PacedTransport
from drossel.testing import fake

API = "https://api.test/orders"


class Provider(httpx.BaseTransport, httpx.AsyncBaseTransport):
    def __init__(self, status: int = 200, retry_after: str = "0") -> None:
        self.status = status
        self.retry_after = retry_after
        self.bodies: list[bytes] = []

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        self.bodies.append(b"".join(request.stream))
        return httpx.Response(self.status, headers={"Retry-After": self.retry_after})

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return self.handle_request(request)


@pytest.fixture
def drossel(url):
    with Drossel(url, timeout=PATIENCE) as client:
        yield client


def paced(drossel: Drossel, provider: Provider, policy: str, **options: object) -> httpx.Client:
    return httpx.Client(transport=PacedTransport(drossel, policy, transport=provider, **options))


def test_headers_of_providers():
    for case in json.loads((Path(__file__).parents[2] / "pauses.json").read_text()):
        got = requested_pause(case["status"], {**case["headers"], "date": "Sat, 01 Jan 2000 00:00:00 GMT"})
        assert (got and got * 1000) == case.get("ms"), case


@pytest.mark.parametrize(
    ("status", "content", "headers", "attempts"),
    [
        (429, b"order", {}, 3),
        (429, iter([b"order"]), {}, 1),
        (503, b"order", {}, 1),
        (503, b"order", {"Idempotency-Key": "1"}, 3),
        (500, b"order", {}, 1),
    ],
)
def test_retries(drossel, status, content, headers, attempts):
    provider = Provider(status)
    response = paced(drossel, provider, "retries", rate="100/s").post(API, content=content, headers=headers)
    assert (response.status_code, provider.bodies) == (status, [b"order"] * attempts)


@pytest.mark.parametrize(("policy", "options"), [("inline", {"rate": "100/s"}), ("partner", {})])
def test_pause_is_shared_until_a_reset(drossel, policy, options):
    assert paced(drossel, Provider(429, "99999"), policy, **options).get(API).status_code == 429
    other = paced(drossel, Provider(), policy, **options)
    with pytest.raises(LimitedError) as limited:
        other.get("https://API.test:443/")
    assert 1800 < pickle.loads(pickle.dumps(limited.value)).retry_after <= 3600
    drossel.reset(policy, key="https://api.test", inline=True)
    assert other.get(API).is_success


def test_pause_that_cannot_be_shared(drossel, caplog):
    client = paced(drossel, Provider(429, "600"), "api")
    client.get(API)
    with pytest.raises(LimitedError):
        client.get(API)
    assert "add pausable: true" in caplog.text


def test_cancelled_call_returns_its_turn(url):
    provider = Provider()

    async def main() -> None:
        async with AsyncDrossel(url, timeout=PATIENCE) as drossel, asyncio.timeout(PATIENCE):

            async def call(max_wait: float) -> httpx.Response:
                transport = AsyncPacedTransport(
                    drossel, "slow", rate="1/5min", burst=False, max_wait=max_wait, transport=provider
                )
                return await httpx.AsyncClient(transport=transport).get(API)

            async def next_turn() -> float:
                await asyncio.sleep(0.02)
                with pytest.raises(LimitedError) as limited:
                    await call(0)
                return limited.value.retry_after

            await call(0)
            waiting = asyncio.create_task(call(400))
            while await next_turn() < 400:
                pass
            waiting.cancel()
            while await next_turn() > 400:
                pass
            assert waiting.cancelled()

    asyncio.run(main())
    assert len(provider.bodies) == 1


def test_daily_limit_bursts_by_cost(drossel):
    client = paced(drossel, Provider(), "daily", rate="10/day", cost=lambda request: int(request.content))
    for cost in "441":
        client.post(API, content=cost)
    with pytest.raises(LimitedError, match="retry in 86"):
        client.post(API, content="4")
    with pytest.raises(LimitedError, match="waiting does not help"):
        client.post(API, content="11")
    assert client.post(API, content="1").is_success


def test_cost_that_makes_the_spacing_too_long_bursts(drossel):
    client = paced(drossel, Provider(), "heavy", rate="5000/d", cost=lambda request: int(request.content))
    assert all(client.post(API, content=cost).is_success for cost in ("10", "1", "10", "10"))


def test_threads_share_a_backlog(drossel):
    client = paced(drossel, Provider(), "threads", rate="200/s")
    with ThreadPoolExecutor(40) as pool:
        assert all(response.is_success for response in pool.map(client.get, [API] * 80))


def test_deadline_of_anyio_fails_early(url):
    async def main() -> None:
        async with AsyncDrossel(url, timeout=PATIENCE) as drossel:
            transport = AsyncPacedTransport(drossel, "anyio", rate="1/5min", max_wait=400, transport=Provider())
            client = httpx.AsyncClient(transport=transport)
            await client.get(API)
            with pytest.raises(LimitedError), anyio.fail_after(PATIENCE):
                await client.get(API)

    asyncio.run(main())


LIBRARIES = [(httpx, PacedTransport), (httpx2, PacedTransport), (httpx2, drossel_httpx2.PacedTransport)]


@pytest.mark.parametrize(("library", "transport"), LIBRARIES)
def test_both_libraries_retry(drossel, library, transport):
    statuses = [200, 429]
    inner = library.MockTransport(lambda _: library.Response(statuses.pop(), headers={"Retry-After": "0"}))
    client = library.Client(transport=transport(drossel, "both", rate="100/s", transport=inner))
    assert client.post(API, json={}).is_success


@pytest.mark.parametrize(("library", "transport"), LIBRARIES)
def test_slot_is_held_until_read_or_closed(url, drossel, library, transport):
    client = library.Client(transport=transport(drossel, "slots", key="sync", max_wait=0), base_url=url)
    with pytest.raises(library.UnsupportedProtocol):
        client.get("ftp://api.test")
    for end in (library.Response.read, library.Response.close):
        response = client.send(client.build_request("GET", "/livez"), stream=True)
        with pytest.raises(LimitedError):
            client.get("/livez")
        end(response)
    assert client.get("/livez").is_success


def test_async_slot(url):
    async def main() -> None:
        async with AsyncDrossel(url, timeout=PATIENCE) as drossel:
            transport = drossel_httpx2.AsyncPacedTransport(drossel, "slots", key="async", max_wait=0)
            client = httpx2.AsyncClient(transport=transport, base_url=url)
            async with client.stream("GET", "/livez"):
                with pytest.raises(LimitedError):
                    await client.get("/livez")
            assert (await client.get("/livez")).is_success

    asyncio.run(main())


def test_late_grant_of_a_cancelled_call_is_cancelled(node, monkeypatch):
    monkeypatch.setattr("drossel._backlog._MAX_CHECKS", 1)
    grant = threading.Event()
    node.answers["/v1/check"] = {"allowed": False, "http": {"headers": {}, "needs_reservation": True}}
    node.answers["/v1/reserve"] = lambda _: grant.wait(PATIENCE) and RESERVED

    async def main() -> None:
        async with AsyncDrossel(node.url, timeout=1) as drossel, asyncio.timeout(PATIENCE):
            client = httpx.AsyncClient(transport=AsyncPacedTransport(drossel, "slots", transport=Provider()))
            first = asyncio.create_task(client.get(API))
            await asyncio.to_thread(eventually, lambda: node.sent("/v1/reserve"))
            first.cancel()
            second = asyncio.create_task(client.get(API))
            await asyncio.to_thread(eventually, lambda: node.sent("/livez"))  # a timeout has passed
            assert first.cancelled()
            assert len(node.sent("/v1/reserve")) == 1
            grant.set()
            assert (await second).is_success

    asyncio.run(main())
    assert node.sent("/v1/cancel") == [{"id": "r1"}]


@pytest.mark.parametrize("timeout", [None, 120])
def test_cancelled_calls_do_not_shorten_the_wait_of_a_later_one(node, monkeypatch, timeout):
    now = 0
    monkeypatch.setattr("drossel._paced.now_ms", lambda: now)
    monkeypatch.setattr("drossel._turns.now_ms", lambda: now)
    node.answers["/v1/check"] = {"allowed": True}

    async def cancel(_: httpx.Request) -> httpx.Response:
        nonlocal now
        now += 50_000
        raise asyncio.CancelledError

    async def main() -> None:
        async with AsyncDrossel(node.url, timeout=PATIENCE) as drossel:
            transport = AsyncPacedTransport(drossel, "partner", transport=httpx.MockTransport(cancel))
            for _ in range(5):
                with pytest.raises(asyncio.CancelledError), anyio.fail_after(timeout):
                    await httpx.AsyncClient(transport=transport).get(API)

    asyncio.run(main())
    waits = [check["max_wait"] for check in node.sent("/v1/check")]
    assert waits == [waits[0]] * 5


def test_outage(drossel):
    provider = Provider()
    with fake(drossel) as double:
        double.fail()
        with pytest.raises(DrosselError, match="not sent"):
            paced(drossel, provider, "inline", rate="1/s", max_wait=0.3).get(API)
        assert not provider.bodies
        assert paced(drossel, provider, "inline", rate="1/s", fail_open=True).get(API).is_success


def test_late_admission_is_repeated_once(drossel, monkeypatch):
    with fake(drossel) as double:
        monkeypatch.setattr("time.monotonic", lambda: max(len(double.calls) - 1, 0) / 10)
        paced(drossel, Provider(), "inline", rate="1/s", key="k").get(API)
    assert [call.key for call in double.calls] == ["k (turns)", "k"] * 2


@pytest.mark.parametrize(
    "options",
    [{"rate": "fast"}, {"rate": 2}, {"max_attempts": 0}, {"max_wait": -1}, {"x": 1}, {"burst": True}, {"cost": 0}],
)
def test_wrong_options(drossel, options):
    with pytest.raises((TypeError, ValueError), match="drossel: "):
        PacedTransport(drossel, "inline", **options)
