"""Busy, silent and absent nodes."""

import asyncio
import json
import socket
from contextlib import suppress
from pathlib import Path

import flask
import pytest
from conftest import ALLOWED, LEAN, PATIENCE, error, open_stream

from drossel import AsyncDrossel, Drossel, DrosselError, _batch, _cluster
from drossel._runtime import Threads, run
from drossel.flask import limit

SHARED = json.loads((Path(__file__).parents[2] / "outages.json").read_bytes())
BUSY = error(503, "unavailable", reason="overloaded")
ANSWERS = {**SHARED["answers"], "busy": BUSY, "down": error(503, "unavailable")}


def reserve(client, policy, options):
    async def with_asyncio():
        async with client.client.reserve(policy, **options) as reservation:
            return reservation

    if not isinstance(client, Drossel):
        return client.runner.run(with_asyncio())
    with client.reserve(policy, **options) as reservation:
        return reservation


def reopen_stream(client, node, clock):
    """Ends the client's memory of the node's failures, and opens a stream. That takes the second before now."""
    node.answers = {"/v1/check": ANSWERS["allowed"]}
    clock.now -= 1
    client.check("api", key="warm")
    clock.now += 1
    open_stream(client, node)


@pytest.mark.parametrize("offer", [None, LEAN], ids=["requests", "lean lines"])
@pytest.mark.parametrize("case", SHARED["cases"], ids=lambda case: case["name"])
def test_shared_case(case, offer, node, new_client, clock):
    node.offer = offer
    fail_closed = case.get("fail_closed", False)
    client = new_client(node.url, fail_closed=fail_closed)
    for step in case["steps"]:
        clock.now = step["at"] + 10
        if offer:
            reopen_stream(client, node, clock)
        lines_before = len(node.lines)
        answer = ANSWERS[step["daemon"]]
        node.answers = dict.fromkeys(["/v1/check", "/v1/reserve", "/v1/reset"], answer)
        options = {"key": "ann", **step.get("request", {})}
        options["key"] = options.pop("parts", options["key"])
        policy = options.pop("policy", "api")
        if "want" not in step:
            with suppress(DrosselError):
                getattr(client, step["op"])(policy, **options)
            continue
        d = reserve(client, policy, options) if step.get("op") == "reserve" else client.check(policy, **options)
        assert len(node.lines) - lines_before == bool(offer and step.get("op", "check") == "check")
        if step["want"] == "answer":
            assert (d.allowed, d.degraded) == (answer["allowed"], answer.get("degraded", False)), step
        elif step["want"] == "fallback":
            assert (d.allowed, d.degraded, d.decided_by) == (not fail_closed, True, "timeout"), step
        else:
            assert (d.allowed, d.degraded, d.retry_after) == (False, True, step.get("retry_after")), step
            assert d.never == ("retry_after" not in step)


def test_a_middleware_repeats_a_denial_until_a_reset(node, clock):
    drossel = Drossel(node.url, timeout=PATIENCE)
    app = flask.Flask(__name__)
    app.get("/")(limit(drossel, policy="api")(lambda: "hello"))
    for name in ("rate", "down"):
        clock.now += 10
        node.answers["/v1/check"] = ANSWERS[name]
        response = app.test_client().get("/")
    assert response.status_code == 429
    assert (response.headers["Retry-After"], response.headers["RateLimit"]) == ("50", '"api";r=0;t=50')
    drossel.reset("api", key="127.0.0.1")
    assert app.test_client().get("/").status_code == 200


def test_busy_nodes_get_no_retries_and_are_not_down(new_node, new_client, clock):
    nodes = [new_node() for _ in range(3)]
    for node in nodes:
        node.answers["/v1/check"] = BUSY
    client = new_client([node.url for node in nodes])
    assert all(client.check("api", key="ann").degraded for _ in range(10))
    assert sum(len(node.calls) for node in nodes) == 3 + 9
    clock.now += 1
    nodes[0].answers.clear()
    assert not any(client.check("api", key="ann").degraded for _ in range(10))


def test_a_batch_goes_on_to_a_node_with_room(new_node, clock):
    nodes = [new_node(), new_node()]
    nodes[0].answers["/v1/check"] = error(503, "deadline_exceeded", reason="overloaded")
    client = AsyncDrossel([node.url for node in nodes], timeout=PATIENCE)

    async def burst():
        return await asyncio.gather(*(client.check("api", key=i) for i in range(200)))

    assert not any(d.degraded for d in asyncio.run(burst()))
    assert nodes[0].calls


def test_a_busy_batch_is_not_repeated(node, clock):
    node.answers["/v1/check"] = BUSY
    client = AsyncDrossel(node.url, timeout=PATIENCE)

    async def burst():
        return await asyncio.gather(*(client.check("api", key=i) for i in range(50)))

    assert all(d.degraded for d in asyncio.run(burst()))
    assert len(node.calls) == 2  # the first check, and a batch of the others


@pytest.mark.parametrize(("options", "batches"), [({}, 1), ({"cost": 2}, 8)])
def test_a_backlog_is_not_sent_to_busy_nodes(node, clock, monkeypatch, options, batches):
    paths = []

    async def refuse_slowly(cluster, node, request):
        paths.append(request.path)
        await asyncio.sleep(0)
        clock.now += 1
        return _cluster._Failure("too many checks", False, busy=True)

    monkeypatch.setattr(_batch, "time", clock)
    monkeypatch.setattr(_batch, "MAX_BATCHES", 1)
    monkeypatch.setattr(_cluster.Cluster, "_exchange", refuse_slowly)
    client = AsyncDrossel(node.url)

    async def burst():
        return await asyncio.gather(*(client.check("api", key=i, **options) for i in range(1000)))

    assert all(d.degraded and d.allowed for d in asyncio.run(burst()))
    assert paths.count("/v1/check_batch") == batches


@pytest.mark.parametrize("fail_closed", [False, True])
def test_only_probes_wait_for_a_silent_node(node, clock, monkeypatch, fail_closed):
    paths = []
    probes = []

    async def time_out(cluster, node, request):
        paths.append(request.path)
        clock.now += 0.5
        return _cluster._Failure("timed out", True, cause=TimeoutError())

    def end_probes():
        while probes:
            run(probes.pop())

    client = Drossel(node.url, timeout=PATIENCE, fail_closed=fail_closed)
    monkeypatch.setattr(Threads, "spawn", lambda _, work: probes.append(work))
    with monkeypatch.context() as silence:
        silence.setattr(_cluster.Cluster, "_exchange", time_out)
        for _ in range(3):
            assert client.check("api", key="ann").degraded
            assert reserve(client, "api", {"key": "ann"}).degraded
            end_probes()
        client.refund("api", key="ann")
    decisions = ["/v1/check", "/v1/reserve"]
    assert paths == (decisions * 3 if fail_closed else [*decisions, "/livez"]) + ["/v1/check"]
    clock.now += PATIENCE
    assert client.check("api", key="ann").degraded != fail_closed
    end_probes()
    assert not client.check("api", key="ann").degraded


@pytest.mark.parametrize(
    ("timeout", "step", "is_answering", "want"),
    [
        (None, 0.0625, False, 10),
        (None, 0.25, False, 26),
        (0.5, 0.25, False, 10),
        (None, 0.0625, True, 40),
        (0.5, 0.0625, True, 10),
    ],
)
def test_only_the_default_timeout_allows_for_load(refusing_url, clock, timeout, step, is_answering, want):
    cluster = _cluster.Cluster(Threads(), refusing_url, None, timeout, None)
    [node] = cluster._nodes()
    timer = _cluster._Timer(cluster, node, _cluster.Request("/v1/reserve"))
    steps = 0
    with suppress(TimeoutError):
        while steps < 100:
            steps += 1
            clock.now += step
            node.answered_at = clock.now if is_answering else 0
            timer.tick()
    assert steps == want


def test_a_connection_that_is_noticed_late_is_used(node, monkeypatch):
    connect = socket.socket.connect

    def connect_late(sock, address):
        connect(sock, address)
        raise TimeoutError

    monkeypatch.setattr(socket.socket, "connect", connect_late)
    assert not Drossel(node.url, timeout=PATIENCE).check("api", key="ann").degraded


RATE = {"limit": {"rate": "6/h"}}


@pytest.mark.parametrize("answer", ["degraded_admission", "degraded_denial"])
@pytest.mark.parametrize(
    ("settings", "options", "fails_closed"),
    [
        ({"fail_closed": True}, RATE, True),
        ({"fail_closed": True}, {}, False),
        ({"fail_closed": True, "fail_local": True}, RATE, False),
        ({}, RATE, False),
    ],
)
def test_a_rate_fails_closed_if_its_count_is_unreachable(node, new_client, answer, settings, options, fails_closed):
    node.answers["/v1/check"] = ANSWERS[answer]
    d = new_client(node.url, **settings).check("api", key="ann", **options)
    assert (d.degraded, d.policy) == (True, "api")
    if fails_closed:
        assert (d.allowed, d.decided_by, d.retry_after) == (False, "timeout", 1)
    else:
        assert (d.allowed, d.node) == (ANSWERS[answer]["allowed"], "n1")


def test_a_pause_outlasts_the_owner_of_its_key(node):
    node.answers["/v1/check"] = {**ANSWERS["degraded_denial"], "refusal": "paused"}
    d = Drossel(node.url, timeout=PATIENCE, fail_closed=True).check("api", key="ann", **RATE)
    assert (d.refusal, d.retry_after) == ("paused", 60)


def test_each_rate_of_a_batch_fails_closed_on_its_own(node):
    node.answers["/v1/check"] = lambda body: ANSWERS["degraded_admission" if int(body["key"]) % 2 else "allowed"]
    client = AsyncDrossel(node.url, timeout=PATIENCE, fail_closed=True)

    async def burst():
        return await asyncio.gather(*(client.check("api", key=i, **RATE) for i in range(6)))

    assert [d.allowed for d in asyncio.run(burst())] == [True, False] * 3
    assert node.sent("/v1/check_batch")


@pytest.mark.parametrize("options", [{}, {"count_if": lambda status: status == 401}])
def test_a_middleware_responds_with_503_if_the_count_is_unreachable(node, options):
    node.answers["/v1/check"] = {**ALLOWED, **ANSWERS["degraded_admission"]}
    app = flask.Flask(__name__)
    app.get("/")(limit(Drossel(node.url, timeout=PATIENCE, fail_closed=True), rate="6/min", **options)(lambda: ""))
    response = app.test_client().get("/")
    assert (response.status_code, response.headers["Retry-After"]) == (503, "1")
