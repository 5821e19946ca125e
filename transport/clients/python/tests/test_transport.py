"""Bursts, batches, connections and host names."""

import asyncio
import errno
import gc
import os
import socket
import ssl
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from conftest import ALLOWED, DROP, PATIENCE, RESERVED, STALL, error
from flask import Response
from werkzeug.test import Client

from drossel import AsyncDrossel, Decision, Drossel, DrosselError, HttpResponse, _cluster, _nodes, _runtime, wsgi
from drossel._batch import MAX_BATCHES
from drossel._runtime import Tasks
from drossel._slots import Slots


def burst(urls, calls, timeout=PATIENCE, **options):
    """Makes checks at once, and returns their decisions or errors. The first is sent alone."""

    async def main():
        async with AsyncDrossel(urls, timeout=timeout, **options) as client:
            return await asyncio.gather(*(client.check("api", **call) for call in calls), return_exceptions=True)

    return asyncio.run(main())


def test_a_burst_is_batched_on_few_connections(node):
    node.answers["/v1/check"] = lambda body: {**ALLOWED, "remaining": int(body["key"])}
    assert [d.remaining for d in burst(node.url, [{"key": i} for i in range(1000)])] == list(range(1000))
    assert len(node.calls) == 9
    assert len(node.peers) <= 1 + MAX_BATCHES


def test_threads_are_batched_and_bounded(node):
    full = threading.Event()
    node.answers["/v1/check"] = lambda body: full.wait(PATIENCE) and {**ALLOWED, "remaining": int(body["key"])}
    client = Drossel(node.url, timeout=PATIENCE, max_pending=50, on_error=lambda _: full.set())
    with ThreadPoolExecutor(60) as pool:
        decisions = list(pool.map(lambda key: client.check("api", key=key), range(60)))
    assert all(d.remaining == i if d else d.refusal == "client_overloaded" for i, d in enumerate(decisions))
    assert 50 <= sum(map(bool, decisions)) < 60
    assert len(node.peers) <= 8 + MAX_BATCHES


def test_checks_beyond_the_queue_are_denied(node):
    errors = []
    decisions = burst(node.url, [{}] * 30, max_pending=20, on_error=errors.append)
    got = [(d.allowed, d.degraded, d.refusal) for d in decisions]
    assert got == [(True, False, None)] * 20 + [(False, False, "client_overloaded")] * 10
    assert {error.code for error in errors} == {"overloaded"}


def test_running_out_of_files_does_not_fail_open(node, monkeypatch):
    def exhausted(*_):
        raise OSError(errno.EMFILE, "Too many open files")

    client = Drossel(node.url, timeout=0.01)
    with monkeypatch.context() as patch:
        patch.setattr(socket, "socket", exhausted)
        assert client.check("api").refusal == "client_overloaded"
        assert Client(wsgi.Limit(Response(), client)).get().status_code == 503


@pytest.mark.parametrize("stays_exhausted", [False, True])
def test_a_lookup_without_a_free_file_does_not_fail_open(node, monkeypatch, stays_exhausted):
    def exhausted(*_):
        raise OSError(errno.EMFILE, "Too many open files")

    def fail_once(*_, **__):
        monkeypatch.setattr(socket, "getaddrinfo", lambda _, port, **how: look_up("127.0.0.1", port, **how))
        if stays_exhausted:
            monkeypatch.setattr(socket, "socket", exhausted)
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    look_up = socket.getaddrinfo
    url = node.url.replace("127.0.0.1", "localhost")
    monkeypatch.setattr(socket, "getaddrinfo", fail_once)
    if stays_exhausted:
        with pytest.raises(OSError, match="Too many open files"):
            _runtime.run(_nodes.Endpoint(url).resolve(_runtime.Threads(), PATIENCE))
    else:
        assert not Drossel(url, timeout=PATIENCE).check("api").degraded


def test_each_check_of_a_batch_has_its_own_result(node):
    codes = ["not_found", "internal", "unavailable"]
    node.answers["/v1/check_batch"] = {"results": [error(0, code)[1] for code in codes]}
    _, wrong, lost, *resent = burst(node.url, [{"key": key} for key in ["first", *codes]])
    assert (wrong.code, lost.degraded, [d.degraded for d in resent]) == ("not_found", True, [False])
    assert {body["key"] for body in node.sent("/v1/check")} == {"first", "unavailable"}


def test_a_lost_batch_is_repeated_only_with_request_ids(new_node):
    nodes = [new_node(), new_node()]
    for node in nodes:
        node.answers["/v1/check_batch"] = DROP
    burst([node.url for node in nodes], [{}, {"key": "plain"}, {"key": "id", "request_id": "1"}])
    sent = [check["key"] for node in nodes for body in node.sent("/v1/check_batch") for check in body["checks"]]
    assert sorted(sent) == ["id", "id", "plain"]


def test_checks_go_alone_if_a_proxy_rejects_batches(node):
    node.answers["/v1/check_batch"] = 403, "<html>"
    assert not any(d.degraded for d in burst(node.url, [{}] * 3))


def test_cancelling_the_sender_of_a_batch_spares_the_others(node):
    async def main():
        client = AsyncDrossel(node.url, timeout=PATIENCE, fail_closed=True)
        first, sender, other = [asyncio.create_task(client.check("api")) for _ in range(3)]
        await asyncio.sleep(0)
        sender.cancel()
        return await asyncio.gather(first, other)

    assert all(asyncio.run(main()))


def test_an_outage_ends_the_queue_at_once(node):
    node.answers["/v1/check"] = node.answers["/livez"] = STALL
    assert all(d.allowed and d.degraded for d in burst(node.url, [{}] * 1000, timeout=0.2))
    assert len(node.sent("/v1/check_batch")) <= MAX_BATCHES


def test_waiting_reservations_block_neither_other_keys_nor_settlements(node):
    node.answers["/v1/reserve"] = lambda body: (
        (body["key"] == "other" or node.seen["/v1/settle"].wait(PATIENCE)) and RESERVED
    )

    async def main():
        async def work(key):
            async with client.reserve("chat", key=key, max_wait=PATIENCE) as reservation:
                admitted.append(reservation.allowed and key)

        async with AsyncDrossel(node.url, timeout=PATIENCE, fail_closed=True) as client:
            await asyncio.gather(*map(work, ["flood"] * 260 + ["other"]))

    admitted = []
    asyncio.run(main())
    assert admitted == ["other"] + ["flood"] * 260


def test_slots_survive_timeouts_and_cancellation():
    async def main():
        slots = Slots(Tasks(), 1)
        await slots.acquire("a", 0)
        with pytest.raises(DrosselError, match="overloaded"):
            await slots.acquire("a", 0)
        granted, waiting, last = [asyncio.create_task(slots.acquire(subject, PATIENCE)) for subject in "bcd"]
        await asyncio.sleep(0)
        slots.release("a")
        granted.cancel()
        waiting.cancel()
        await last
        slots.release("d")
        assert slots.free == 1

    asyncio.run(main())


@pytest.mark.parametrize(
    ("response", "decided"),
    [
        (b'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\nf\r\n"allowed":true}\r\n0\r\n\r\n', True),
        (b'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 16\r\n\r\n{"allowed":true}', True),
        (b'HTTP/1.0 200 OK\r\n\r\n{"allowed":true}', True),
        (b'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 16\r\n\r\n{"allo', False),
        (b"-ERR unknown command\r\n", False),
    ],
)
def test_forms_of_responses(new_client, node, response, decided):
    node.answers["/v1/check"] = response
    assert new_client(node.url).check("api").degraded != decided


def test_a_connection_that_the_node_has_closed_is_not_used(new_client, node):
    closed = threading.Event()
    node.close_request = lambda connection: connection.close() or closed.set()
    node.answers["/v1/check"] = b'HTTP/1.1 200 OK\r\nContent-Length: 16\r\n\r\n{"allowed":true}'
    client = new_client(node.url, fail_closed=True)
    assert client.check("api")
    assert closed.wait(PATIENCE)
    assert client.check("api")


def test_a_request_that_a_stopping_node_has_not_read_is_repeated(new_client, new_node):
    def close_unread(connection, _):
        connection.recv(1, socket.MSG_PEEK)
        connection.close()

    stopping, other = new_node(), new_node()
    stopping.process_request = close_unread
    assert not new_client([stopping.url, other.url]).check("api").degraded


@pytest.fixture
def dns(monkeypatch):
    """The URLs to which every name resolves."""
    urls = []

    def look_up(*_, **__):
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", int(url.split(":")[2]))) for url in urls]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    return urls


def test_each_address_of_a_name_fails_on_its_own(new_client, new_node, dns):
    broken, healthy = new_node(), new_node()
    broken.answers["/v1/check"] = DROP
    dns += [broken.url, healthy.url]
    client = new_client("http://drossel.test")
    assert sum(client.check("api").degraded for _ in range(6)) == 1


def test_follows_a_name_to_a_new_address(new_client, node, refusing_url, dns):
    client = new_client("http://drossel.test", fail_closed=True)
    dns[:] = [refusing_url]
    assert not client.check("api")
    dns[:] = [node.url]
    assert client.check("api")


def test_follows_a_name_away_from_an_address_that_still_works(new_client, new_node, dns, monkeypatch):
    former, current = new_node(), new_node()
    dns[:] = [former.url]
    client = new_client("http://drossel.test", fail_closed=True)
    assert client.check("api")
    dns[:] = [current.url]
    later = SimpleNamespace(monotonic=lambda: time.monotonic() + _nodes.LOOKUP_INTERVAL + 1)
    for module in (_cluster, _nodes):
        monkeypatch.setattr(module, "time", later)
    assert client.check("api")
    for thread in threading.enumerate():
        if thread.name == "drossel-dns":
            thread.join(PATIENCE)
    former.calls.clear()
    assert all(client.check("api") for _ in range(4))
    assert not former.calls


FOREIGN = [
    (404, "404 page not found"),
    (404, {"message": "no Route matched with those values"}),
    (404, {"error": {"code": "NotFound"}}),
    (302, ""),
    (403, "<html>"),
    (200, "<html>"),
    (200, {"status": "maintenance"}),
]


@pytest.mark.parametrize("answer", FOREIGN)
def test_another_server_at_a_url_that_has_worked_is_an_outage(new_client, node, answer):
    errors = []
    client = new_client(node.url, on_error=errors.append)
    assert not client.check("api").degraded
    node.answers["/v1/check"] = answer
    assert client.check("api").degraded
    assert [(e.code, f"status {answer[0]}" in e.message) for e in errors] == [("unavailable", True)]


@pytest.mark.parametrize("answer", FOREIGN)
def test_checks_leave_a_url_at_which_another_server_answers(new_node, answer):
    broken, healthy = new_node(), new_node()

    async def main():
        async with AsyncDrossel([broken.url, healthy.url], timeout=PATIENCE, fail_closed=True) as client:
            assert await client.check("api")
            broken.answers = dict.fromkeys(["/v1/check", "/v1/check_batch"], answer)
            for _ in range(2):
                assert all(await asyncio.gather(*(client.check("api", key=i) for i in range(5))))

    asyncio.run(main())
    assert len(broken.calls) > 1


@pytest.mark.parametrize(
    ("answer", "code"), [((413, "<html>"), "bad_response"), (error(404, "not_found"), "not_found")]
)
def test_a_refused_call_is_no_outage(new_client, node, answer, code):
    client = new_client(node.url)
    assert client.check("api")
    node.answers["/v1/check"] = answer
    with pytest.raises(DrosselError) as raised:
        client.check("api")
    assert raised.value.code == code


@pytest.mark.parametrize("answer", FOREIGN)
def test_a_url_that_has_never_worked_leaves_calls_to_another(new_client, new_node, answer):
    broken, other = new_node(), new_node()
    broken.answers = {"/v1/check": answer}
    client = new_client([broken.url, other.url], on_error=lambda _: None)
    assert not any(client.check("api").degraded for _ in range(4))
    assert len(broken.calls) == 1
    other.answers["/v1/check"] = answer
    assert client.check("api").degraded
    with pytest.raises(DrosselError, match="is it the HTTP address of a node"):
        new_client([broken.url, other.url]).check("api")


@pytest.mark.parametrize("answer", FOREIGN)
def test_a_burst_avoids_a_url_that_has_never_worked(new_node, answer):
    broken, healthy = new_node(), new_node()
    broken.answers = dict.fromkeys(["/v1/check", "/v1/check_batch"], answer)

    async def main():
        async with AsyncDrossel([broken.url, healthy.url], timeout=PATIENCE, fail_closed=True) as client:
            for _ in range(2):
                assert all(await asyncio.gather(*(client.check("api", key=i) for i in range(5))))

    asyncio.run(main())
    assert broken.calls


PRELOADED = """
import ssl, sys
from drossel import Drossel

drossel = Drossel(sys.argv[1], timeout=30, fail_closed=True, tls=ssl.create_default_context(cafile=sys.argv[2]))
assert drossel.check("api")

import gevent.monkey, gevent.pool
gevent.monkey.patch_all()
assert all(gevent.pool.Pool(50).map(drossel.check, ["api"] * 50))
"""


def test_tls_works_if_gevent_patches_later(new_node, certificate):
    cert, server = certificate
    node = new_node(tls=server)
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    subprocess.run([sys.executable, "-c", PRELOADED, node.url, cert], env=env, timeout=PATIENCE, check=True)
    assert node.sent("/v1/check_batch"), "the greenlets ran concurrently"


@pytest.mark.parametrize("failure", [DROP, (503, "upstream connect error")])
def test_a_check_but_no_refund_is_repeated_after_a_failure_on_the_way(new_client, node, monkeypatch, failure):
    monkeypatch.setattr("drossel._connection.STALE_AFTER", 0)
    answers, errors = [ALLOWED, failure, {"allowed": False}, failure, ALLOWED], []
    node.answers["/v1/check"] = lambda _: answers.pop(0)
    client = new_client(node.url, on_error=errors.append)
    assert [client.check("api", key="ann").allowed for _ in range(2)] == [True, False]
    client.refund("api", key="ann")
    assert (len(answers), len(errors)) == (1, 1)


def test_a_body_may_end_with_tls(new_client, certificate):
    cert, context = certificate

    def serve(listener):
        with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            connection.recv(65536)
            connection.sendall(b'HTTP/1.0 200 OK\r\n\r\n{"allowed":false}')
            connection.unwrap()  # waits for the client

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        pool.submit(serve, listener)
        client = new_client(
            f"https://127.0.0.1:{listener.getsockname()[1]}", tls=ssl.create_default_context(cafile=cert)
        )
        assert not client.check("api", key="ann").allowed


@pytest.mark.parametrize("answer", [ALLOWED, STALL])
def test_a_loop_needs_no_add_reader(node, answer):
    class LikeWindows(asyncio.SelectorEventLoop):
        def add_reader(self, *_):
            raise NotImplementedError

    node.answers["/v1/check"] = answer
    client = AsyncDrossel(node.url, timeout=0.05 if answer is STALL else PATIENCE, fail_closed=True)
    with asyncio.Runner(loop_factory=LikeWindows) as runner:
        assert runner.run(client.check("api")).degraded == (answer is STALL)


def test_a_decision_equals_one_from_its_constructor(new_client, node):
    node.answers["/v1/check"] = {"allowed": True, "window": "1.5s", "new": 1, "http": {"key": "a", "new": 1}}
    client = new_client(node.url)
    first, second = client.check("api"), client.check("api")
    assert vars(first) == vars(Decision(allowed=True, window=1.5, http=HttpResponse(key="a")))
    assert vars(first.http) == vars(HttpResponse(key="a"))
    assert first.http.headers is not second.http.headers


@pytest.mark.parametrize("where", ["in the loop", "in a thread", "between runs", "after the loop"])
def test_a_dropped_client_closes_its_connection(node, where):
    closed = threading.Event()
    node.close_request = lambda connection: connection.close() or closed.set()
    clients = [AsyncDrossel(node.url, timeout=PATIENCE, fail_closed=True)]

    def drop():
        clients.clear()
        gc.collect()

    async def main():
        assert await clients[0].check("api")
        if where == "in the loop":
            drop()
        elif where == "in a thread":
            await asyncio.to_thread(drop)

    with asyncio.Runner() as runner:
        runner.run(main())
        if where == "between runs":
            drop()
        assert runner.run(AsyncDrossel(node.url, timeout=PATIENCE, fail_closed=True).check("api"))
    drop()
    assert closed.wait(PATIENCE)


def test_the_loop_stops_watching_an_idle_connection_that_the_node_has_closed(node):
    removed = asyncio.Event()

    class Watched(asyncio.SelectorEventLoop):
        def remove_reader(self, fd):
            removed.set()
            return super().remove_reader(fd)

    async def main():
        client = AsyncDrossel(node.url, timeout=PATIENCE, fail_closed=True)
        assert await client.check("api")
        await asyncio.wait_for(removed.wait(), PATIENCE)
        assert await client.check("api")

    node.answers["/v1/check"] = b'HTTP/1.1 200 OK\r\nContent-Length: 16\r\n\r\n{"allowed":true}'
    with asyncio.Runner(loop_factory=Watched) as runner:
        runner.run(main())
