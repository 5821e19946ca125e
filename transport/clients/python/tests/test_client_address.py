"""The client's address behind proxies, and the option user."""

import asyncio
import json
import sys
from pathlib import Path

import apps
import pytest
from uvicorn.middleware.proxy_headers import ProxyHeadersMiddleware
from werkzeug.middleware.proxy_fix import ProxyFix

from drossel import AsyncDrossel, Drossel, asgi, wsgi

SETUPS = json.loads((Path(__file__).parents[2] / "addresses.json").read_bytes())["setups"]
FORWARDED = [("X-Forwarded-For", "192.0.2.1")]


def environ_of(peer, headers):
    environ = {"REMOTE_ADDR": peer, "REQUEST_METHOD": "GET"}
    for name, value in headers:
        variable = "HTTP_" + name.upper().replace("-", "_")
        environ[variable] = f"{environ[variable]},{value}" if variable in environ else value
    return environ


# Each returns a function that sends a request, and returns the key that was counted.
def by_wsgi(options, server=lambda app: app):
    app = server(wsgi.Limit(lambda *_: [], Drossel(local=True), rate="99/h", **options))

    def send(peer, headers):
        environ = environ_of(peer, headers)
        app(environ, lambda *_: None)
        return wsgi.decision_of(environ).http.key

    return send


def by_asgi(options, server=lambda app: app):
    async def ignore(*_):
        pass

    app = server(asgi.Limit(ignore, AsyncDrossel(local=True), rate="99/h", **options))

    def send(peer, headers):
        lines = [(name.lower().encode(), value.encode()) for name, value in headers]
        client = (peer, 1234) if peer else None
        scope = {"type": "http", "method": "GET", "path": "/", "headers": lines, "client": client}
        asyncio.run(app(scope, asyncio.Event().wait, ignore))
        decision = asgi.decision_of(scope)
        return decision and decision.http.key

    return send


def by_django(options):
    apps.set_up_django()
    from django.http import HttpResponse
    from django.test import RequestFactory

    from drossel.django import decision_of, limit

    view = limit(Drossel(local=True), rate="99/h", **options)(lambda r: HttpResponse(decision_of(r).http.key))
    return lambda peer, headers: view(RequestFactory().get("/", **environ_of(peer, headers))).content.decode()


@pytest.mark.parametrize("start", [by_wsgi, by_asgi, by_django])
@pytest.mark.parametrize("setup", SETUPS, ids=lambda setup: setup["name"])
def test_finds_the_client(start, setup, caplog):
    names = {"trusted_networks": "networks", "trusted_proxies": "proxies", "client_ip_header": "header"}
    send = start({option: setup.get(name) for option, name in names.items()})
    for request in setup["requests"]:
        assert send(request["peer"], request["headers"]) == request["key"], request["name"]
    assert not (setup["platform"] and caplog.messages)


@pytest.mark.parametrize(("start", "server"), [(by_wsgi, ProxyFix), (by_asgi, ProxyHeadersMiddleware)])
def test_options_apply_after_the_server_has_replaced_the_peer(start, server):
    send = start({"trusted_networks": ["private"], "client_ip_header": "X-Real-IP"}, server)
    assert send("127.0.0.1", [("X-Forwarded-For", "198.51.100.7"), ("X-Real-IP", "192.0.2.1")]) == "192.0.2.1"


def test_a_connection_that_has_lost_its_peer_is_not_trusted():
    def over_tcp(app):
        return lambda scope, *rest: scope.update(server=("203.0.113.5", 80)) or app(scope, *rest)

    assert by_asgi({"trusted_networks": ["private"]})("", FORWARDED) == "192.0.2.1"
    assert by_asgi({"trusted_networks": ["private"]}, over_tcp)("", FORWARDED) == "0.0.0.0"


def remote_address(environ):
    return environ["REMOTE_ADDR"]


@pytest.mark.parametrize(
    ("options", "peer", "warning"),
    [
        ({"client_ip_header": "X-Real-IP"}, "10.0.0.1", "too few proxies"),
        ({"trusted_networks": ["private"]}, "10.0.0.1", None),
        ({"trusted_networks": ["198.51.100.0/24"]}, "10.0.0.1", "too few proxies"),
        ({"trusted_proxies": 1, "client_ip_header": "X-Real-IP"}, "198.51.100.7", "too few proxies"),
        ({"key": remote_address}, "2001:db8::1", None),
        ({"key": remote_address}, "::ffff:192.0.2.7", None),
    ],
)
def test_warns_once(caplog, options, peer, warning):
    send = by_wsgi(options)
    send(peer, FORWARDED)
    send(peer, FORWARDED)
    assert [warning in message for message in caplog.messages] == [True] * bool(warning)


@pytest.mark.parametrize(
    ("trusted", "flags", "options", "doubts"),
    [
        ("*", [], {}, 1),
        ("*", [], {"trusted_proxies": 1}, 0),
        ("10.0.0.0/8", ["--forwarded-allow-ips=10.0.0.0/8"], {}, 0),
        ("10.0.0.0/8", ["--forwarded-allow-ips=*"], {}, 1),  # as if another task had hidden the middleware
    ],
)
def test_uvicorn_that_trusts_everybody(caplog, monkeypatch, trusted, flags, options, doubts):
    monkeypatch.setattr(sys, "argv", ["uvicorn", *flags])
    send = by_asgi(options, lambda app: ProxyHeadersMiddleware(app, trusted))
    assert [send("10.0.0.1", FORWARDED) for _ in range(2)] == [None if doubts else "192.0.2.1"] * 2
    assert ["trusts everybody" in message for message in caplog.messages[:1]] == [True] * doubts


def test_counts_the_user_or_else_the_address():
    client = Drossel(local=True)
    app = wsgi.Limit(lambda *_: [], client, policy="search", rate="1/h", user=lambda environ: environ["REMOTE_USER"])
    for address, user, allowed, reset in [
        ("192.0.2.1", "192.0.2.1", True, None),
        ("192.0.2.1", None, True, None),
        ("192.0.2.1", "", False, None),
        ("192.0.2.1", 0, True, None),
        ("192.0.2.2", 0, False, None),
        ("192.0.2.2", 0, True, "user:0"),
        ("2001:db8::1", None, True, None),
        ("2001:db8::2", None, False, None),
        ("2001:db8::2", None, True, "2001:db8::/64"),
    ]:
        if reset:
            client.reset("search", key=reset, inline=True)
        environ = {**environ_of(address, []), "REMOTE_USER": user}
        app(environ, lambda *_: None)
        assert wsgi.decision_of(environ).allowed == allowed, (address, user)


@pytest.mark.parametrize(
    "options",
    [
        {"trusted_networks": "private"},
        {"trusted_networks": ["*"]},
        {"trusted_networks": ["0.0.0.0/0"]},
        {"rate": None},
        {"policy": None},
        {"policy": ""},
        {"trusted_proxies": True},
        {"trusted_proxies": -1},
        {"trusted_networks": ["private"], "trusted_proxies": 2},
        {"client_ip_header": "A, B"},
        {"policy": "api", "user": str},
        {"rate": "1/s", "user": str, "key": str},
    ],
)
def test_rejects_invalid_options(options):
    with pytest.raises((TypeError, ValueError), match=r"^drossel: "):
        wsgi.Limit(None, Drossel(local=True), **options)


@pytest.mark.parametrize("case", json.loads((Path(__file__).parents[2] / "addresses.json").read_bytes())["unset"])
def test_without_networks_or_a_number(case):
    errors, statuses = [], []
    options = {"client_ip_header": case.get("header"), "trusted_networks": case.get("networks")}
    for more in ({}, {"key": lambda environ: environ["REMOTE_ADDR"]}):
        app = wsgi.Limit(lambda *_: [], Drossel(local=True, on_error=errors.append), rate="99/h", **options, **more)
        environ = environ_of(case["peer"], case["headers"])
        app(environ, lambda status, *_: statuses.append(status))
        if case["key"]:
            assert (wsgi.decision_of(environ).http.key, errors) == (case["key"], [])
        else:
            assert statuses.pop().startswith("500")
            assert "trusted_networks" in str(errors.pop())
