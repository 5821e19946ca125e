"""The transports for httpx, against a real daemon."""

import asyncio
import json
import pickle
from pathlib import Path

import httpx
import pytest
from conftest import PATIENCE
from test_daemon import url as url

from drossel import AsyncDrossel, Drossel, DrosselError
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
                transport = AsyncPacedTransport(drossel, "slow", rate="1/5min", max_wait=max_wait, transport=provider)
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


@pytest.mark.parametrize("options", [{"rate": "fast"}, {"rate": 2}, {"max_attempts": 0}, {"max_wait": -1}, {"x": 1}])
def test_wrong_options(drossel, options):
    with pytest.raises((TypeError, ValueError), match="drossel: "):
        PacedTransport(drossel, "inline", **options)
