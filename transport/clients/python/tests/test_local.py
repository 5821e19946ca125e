"""Rates in code that are counted in the process."""

import base64
import json
import random
import time
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace

import apps
import fastapi
import flask
import pytest
from conftest import PATIENCE, error
from fastapi.testclient import TestClient

from drossel import AsyncDrossel, Drossel, DrosselError, _headers, _local, _quota, asgi, wsgi
from drossel._decision import to_decision
from drossel._expiring import Expiring
from drossel.fastapi import limit as limit_fastapi
from drossel.flask import limit as limit_flask
from drossel.testing import fake

CASES = json.loads((Path(__file__).parents[2] / "local.json").read_bytes())["cases"]


def comparable(answer):
    http = answer.get("http", {})
    admission = http.get("admission") and json.loads(base64.urlsafe_b64decode(http["admission"] + "=="))
    body = http.get("body") and json.loads(http["body"])  # Go escapes other characters
    return to_decision({**answer, "decided_by": "", "http": {**http, "admission": admission, "body": body}})


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_answers_as_go_does(case, monkeypatch):
    clock = SimpleNamespace(monotonic_ns=lambda: clock.now, time_ns=lambda: clock.now, gmtime=time.gmtime)
    monkeypatch.setattr(_local, "time", clock)
    monkeypatch.setattr(_headers, "time", clock)
    monkeypatch.setattr(_quota, "time", clock)
    limiter = _local.LocalLimiter()
    for step in case["steps"]:
        clock.now = step["at"] * 10**6
        call = step["path"], json.dumps(step["body"]).encode()
        if "error" in step:
            with pytest.raises(DrosselError) as raised:
                limiter.answer(*call)
            assert (raised.value.code, raised.value.reason) == (step["error"]["code"], step["error"].get("reason"))
        elif "want" in step:
            assert comparable(limiter.answer(*call)) == comparable(step["want"]), step
        else:
            limiter.answer(*call)


@pytest.mark.parametrize("kind", ["flask", "wsgi", "fastapi", "asgi"])
def test_the_third_request_gets_429(kind):
    def hello():
        return "hello"

    app = flask.Flask(__name__) if kind in ("flask", "wsgi") else fastapi.FastAPI()
    if kind == "flask":
        hello = limit_flask(Drossel(local=True), rate="2/d")(hello)
    elif kind == "wsgi":
        app.wsgi_app = wsgi.Limit(app.wsgi_app, Drossel(local=True), rate="2/d")
    elif kind == "fastapi":
        app.router.dependencies.append(fastapi.Depends(limit_fastapi(AsyncDrossel(local=True), rate="2/d")))
    else:
        app.add_middleware(asgi.Limit, drossel=AsyncDrossel(local=True), rate="2/d")
    app.get("/")(hello)
    client = app.test_client() if isinstance(app, flask.Flask) else TestClient(app)
    assert [client.get("/").status_code for _ in range(3)] == [200, 200, 429]


def test_the_third_request_gets_429_from_a_throttle():
    apps.set_up_django()
    from django import http, test, urls
    from rest_framework.views import APIView

    from drossel.rest_framework import throttle

    class Items(APIView):
        throttle_classes = (throttle(Drossel(local=True), rate="2/d"),)

        def get(self, _):
            return http.HttpResponse()

    apps.urlpatterns[:] = [urls.path("", Items.as_view())]
    assert [test.Client().get("/").status_code for _ in range(3)] == [200, 200, 429]


def test_a_waiter_notices_that_its_limit_was_lifted(monkeypatch):
    drossel, sleeps = Drossel(local=True), []

    async def sleep(seconds):
        sleeps.append(seconds)
        await drossel._core.reset("crawl", {"key": "ann"})

    monkeypatch.setattr(drossel._core.runtime, "sleep", sleep)
    assert all(drossel.wait("crawl", key="ann", rate="1/d") for _ in range(2))
    assert sleeps == [2]


def test_policies_need_a_daemon():
    with pytest.raises(DrosselError, match="need a daemon"):
        Drossel(local=True).check("api", key="ann")
    with pytest.raises(TypeError, match="fail_local"):
        Drossel("http://127.0.0.1:7080", local=True)


def test_a_request_id_is_refused_as_by_a_daemon():
    with pytest.raises(DrosselError, match="takes no request_id"):
        Drossel(local=True).check("api", key="ann", limit={"rate": "1/d"}, request_id="job")


def test_threads_share_the_counts_until_close():
    drossel = Drossel(local=True)

    def allows(_=None):
        return drossel.check("api", key="ann", limit={"rate": "100/week"}).allowed

    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(allows, range(300))) == 100
    drossel.close()
    assert allows()


def test_a_flood_evicts_only_idle_keys(monkeypatch, caplog):
    monkeypatch.setattr(_local, "MAX_SIZE", 20_000)
    drossel = Drossel(local=True)

    def allows(key):
        return drossel.check("api", key=key, limit={"rate": "1/d"}).allowed

    assert allows("idle")
    for i in range(50):
        assert allows(i)
        assert allows("active") == (i == 0)
    assert allows("idle")
    assert ["start afresh" in message for message in caplog.messages] == [True]


@pytest.mark.parametrize("visit", ["20/s; 600/min", "5/min sliding", "refunded", "check_only"])
def test_counts_that_have_refilled_go_before_live_ones(monkeypatch, caplog, visit):
    clock = SimpleNamespace(now=0, monotonic_ns=lambda: clock.now, time_ns=lambda: clock.now)
    monkeypatch.setattr(_local, "time", clock)
    monkeypatch.setattr(_local, "MAX_SIZE", 20_000)
    drossel = Drossel(local=True)
    live = {"spent": {"rate": "1/d"}, "never refills": {"rate": "0/s", "burst": 1}, "paused": {"rate": "1/s"}}
    assert all(drossel.check("live", key=key, limit=limit) for key, limit in live.items())
    drossel.pause("live", 3600, key="paused", limit=live["paused"])
    limit = {"rate": visit if "/" in visit else "1/week"}
    for i in range(200):
        clock.now += 10 * 10**9
        assert drossel.check("site", key=i, limit=limit, check_only=visit == "check_only")
        if visit == "refunded":
            drossel.refund("site", key=i, limit=limit)
    assert not any(drossel.check("live", key=key, limit=limit) for key, limit in live.items())
    assert not caplog.messages


def test_expiring_evicts_only_if_the_live_entries_do_not_fit():
    rng = random.Random(1)
    store = Expiring(100)
    live = {}  # the size and expiry by key, least recently set first
    for now in range(3000):
        key = (rng.randrange(40),)
        size = rng.randrange(1, 20)
        expires_at = now + rng.randrange(40)
        store.set(key, now, size, now, expires_at)
        live.pop(key, None)
        live = {other: entry for other, entry in {**live, key: (size, expires_at)}.items() if entry[1] > now}
        while sum(size for size, _ in live.values()) > 100:
            del live[next(iter(live))]
        assert all(store.get(other) is not None for other in live)
        assert sum(size for _, size, _ in store._entries.values()) <= 100
        assert len(store._order) == len(store._entries)
    assert store.has_evicted


def test_fail_local_counts_failed_logins(node):
    node.answers = dict.fromkeys(["/v1/check", "/v1/reset"], error(503, "unavailable"))
    drossel = Drossel(node.url, timeout=PATIENCE, fail_local=True, fail_closed=True)
    app = flask.Flask(__name__)
    app.wsgi_app = wsgi.Limit(app.wsgi_app, drossel, policy="login", rate="2/d", count_if=lambda status: status == 401)
    app.get("/<int:status>")(lambda status: ("", status))

    def get(status):
        return app.test_client().get(f"/{status}", buffered=True).status_code

    assert [get(status) for status in (200, 200, 200, 401, 401, 200)] == [200, 200, 200, 401, 401, 429]
    assert not any("refund" in call for call in node.sent("/v1/check"))
    with pytest.raises(DrosselError):
        drossel.reset("login", key="127.0.0.1")
    assert get(200) == 200
    assert not drossel.check("api", key="ann")


def test_a_look_lists_no_limits_in_an_outage(node):
    limits = [{"name": "day", "unit": "price", "limit": 0.1, "used": 0.1, "remaining": 0}]
    denial = {"allowed": False, "decided_by": "owner", "window": "86400s", "retry_after": "600s", "limits": limits}
    node.answers["/v1/check"] = denial
    drossel = Drossel(node.url, timeout=PATIENCE, fail_local=True)
    assert drossel.check("api", key="ann", check_only=True).limits[0].used == Decimal("0.1")
    node.answers["/v1/check"] = error(503, "unavailable")
    repeated = drossel.check("api", key="ann", cost=0)
    assert (repeated.allowed, repeated.limits) == (False, None)
    local = drossel.check("api", key="ann", limit={"rate": "2/d"}, cost=0)
    assert (local.remaining, local.limits) == (2, None)


def test_fail_local_refuses_a_request_without_its_key(refusing_url):
    drossel = Drossel(refusing_url, timeout=PATIENCE, fail_local=True)
    app = flask.Flask(__name__)
    app.wsgi_app = wsgi.Limit(app.wsgi_app, drossel, policy="api", rate="2/d", key=wsgi.header("X-User"))
    app.get("/")(lambda: "")
    assert app.test_client().get("/", headers={"X-User": "ann"}, buffered=True).status_code == 200
    assert app.test_client().get("/", buffered=True).status_code == 400


def test_each_fake_has_its_own_local_counts(refusing_url):
    drossel = Drossel(refusing_url, fail_local=True)
    for _ in range(2):
        with fake(drossel) as double:
            double.fail()
            allowed = [drossel.check("api", key="ann", limit={"rate": "1/d"}).allowed for _ in range(2)]
            assert allowed == [True, False]
