"""Rates in code, against a real daemon."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import flask
import pytest
import test_daemon
import uvicorn
from conftest import ALLOWED, PATIENCE
from fastapi import FastAPI
from fastapi.testclient import TestClient
from test_frameworks import ANN, ROUTES, flask_routes
from uvicorn.lifespan.on import LifespanOn

import drossel.flask
from drossel import AsyncDrossel, Drossel, asgi

url = test_daemon.url


def statuses(web, count, path="/a/1", **headers):
    return [web.get(path, headers={**ANN, **headers}).status_code for _ in range(count)]


@pytest.mark.parametrize(("routes", "kind"), ROUTES)
def test_a_rate_function(url, routes, kind):
    errors = []
    web = routes(kind(url, timeout=PATIENCE, on_error=errors.append), rate=lambda request: request.headers.get("rate"))
    assert statuses(web, 3, rate="2/day") == [200, 200, 429]
    assert statuses(web, 2, rate="3/24h0m0s") == [200, 429]
    assert statuses(web, 1) + statuses(web, 1, rate="5/fortnight") == [500, 500]
    assert ["want one rate" in str(error) for error in errors] == [True, True]


def test_a_quota_function(url):
    client = Drossel(url, timeout=PATIENCE)
    web = flask_routes(client, policy="exports", quota=lambda request: request.headers["quota"])
    assert statuses(web, 3, quota="2/year") == [200, 200, 429]
    assert statuses(web, 2, quota="3/year") == [200, 429]
    [usage] = client.check("exports", key="ann", limit={"quota": "3/year"}, check_only=True).limits
    assert (usage.name, usage.used) == ("inline-year", 3)
    client.reset("exports", key="ann")
    assert statuses(web, 1, quota="1/year") == [200]


@pytest.mark.parametrize(
    ("rate", "advice"),
    [("5/fortnight", "want one rate"), ("1000/month", "write quota"), ("5 per min | 9 per h", "semicolons")],
)
def test_an_unknown_unit_fails_only_its_route(url, caplog, rate, advice):
    web = flask_routes(Drossel(url, timeout=PATIENCE), rate=rate)
    assert advice in caplog.text
    assert statuses(web, 1) == [500]


def test_commas_are_sent_as_semicolons(node):
    node.answers["/v1/check"] = ALLOWED
    client = Drossel(node.url, timeout=PATIENCE)
    assert statuses(flask_routes(client, rate="5 per minute, 100 per day"), 1) == [200]
    client.check("api", key="ann", limit={"rate": "5 per minute, 100 per day"})
    assert [body["limit"]["rate"] for _, body in node.calls] == ["5 per minute; 100 per day"] * 2


def test_an_invalid_rate_in_add_middleware_stops_the_server(caplog):
    app = FastAPI()
    app.add_middleware(asgi.Limit, drossel=AsyncDrossel(local=True), rate="fortnightly")
    lifespan = LifespanOn(uvicorn.Config(app, log_config=None))
    asyncio.run(lifespan.startup())
    assert lifespan.should_exit
    assert "fortnight" in caplog.text
    with pytest.raises(ValueError, match="fortnight"):
        TestClient(app).get("/")


@pytest.mark.parametrize("is_local", [True, False])
def test_a_missing_rate_is_the_same_with_and_without_a_daemon(node, caplog, is_local):
    node.answers["/v1/check"] = {**ALLOWED, "decided_by": "no_policy"}
    client = Drossel(local=True) if is_local else Drossel(node.url, timeout=PATIENCE)
    app = flask.Flask(__name__)
    app.get("/")(drossel.flask.limit(client, rate=lambda _: None)(lambda: ""))
    assert app.test_client().get("/").status_code == 500
    [message] = caplog.messages
    assert '"5/min"' in message
    assert "option skip" in message


def test_the_counterparts_of_slowapi(url):
    web = flask_routes(
        Drossel(url, timeout=PATIENCE),
        policy="shared",
        rate="4 per day sliding",
        cost=2,
        styles=["none"],
        skip=lambda request: request.path.endswith("missing"),
        on_deny=lambda *_: flask.Response("later", 418),
    )
    assert statuses(web, 1) + statuses(web, 2, "/b/1") + statuses(web, 1, "/a/missing") == [200, 200, 418, 404]
    assert "RateLimit" not in web.get("/a/1", headers=ANN).headers


@pytest.mark.parametrize("rate", ["2/40ms", "2/40ms sliding", "2/40ms paced"])
def test_threads_wait_for_a_rate(url, rate):
    client = Drossel(url, timeout=PATIENCE)
    with ThreadPoolExecutor(8) as pool:
        assert all(
            d.allowed and not d.wait for d in pool.map(lambda _: client.wait(rate, key="a", rate=rate), range(8))
        )


def test_a_wait_that_cannot_succeed_is_denied(url, new_client, request):
    client, key = new_client(url), request.node.name
    assert all(client.wait("brief", key=key, rate="1/20ms") for _ in range(3))
    assert client.wait("daily", key=key, rate="1/d")
    assert not client.wait("daily", key=key, rate="1/d", max_wait=3600)
    assert not client.wait("daily", key=key, rate="1/d", cost=2)
    assert not client.wait("daily", key=key, limit={"rate": "1/d"})
    with pytest.raises(ValueError, match="want one rate"):
        client.wait("daily", key=key, rate=None)
