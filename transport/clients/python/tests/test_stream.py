"""Checks as lean lines. test/e2e runs the shared cases over the streams of real daemons."""

import asyncio
import threading
from functools import partial
from urllib.parse import quote

import pytest
from conftest import ALLOWED, LEAN, PATIENCE, STALL, open_stream

from drossel import AsyncDrossel, _cluster


def test_the_checks_of_an_event_loop_share_one_timer(node, monkeypatch):
    node.offer = LEAN
    timers = []

    def counted(create):
        return lambda *args, **options: timers.append(args) or create(*args, **options)

    async def main():
        client = AsyncDrossel(node.url, timeout=600)
        while not node.lines:
            await client.check("api", key="warm")
        loop = asyncio.get_running_loop()
        monkeypatch.setattr(loop, "call_at", counted(loop.call_at))
        monkeypatch.setattr(_cluster, "_Timer", counted(_cluster._Timer))
        for _ in range(100):
            await client.check("api", key="ann")
        assert (len(node.lines), timers) == (101, [])

    asyncio.run(main())


def test_a_line_without_an_answer_times_out_and_is_not_sent_again(node, new_client):
    node.offer = LEAN
    node.answers["/v1/check"] = lambda body: ALLOWED if body["key"] == "warm" else STALL
    client = new_client(node.url, timeout=0.2)
    open_stream(client, node)
    d = client.check("api", key="ann")
    assert (d.allowed, d.degraded) == (True, True)
    assert [body["key"] for body in node.sent("/v1/check")].count("ann") == 1


@pytest.mark.parametrize("text", ["a\tkb", "a\n+1\t{}"])
def test_a_text_with_a_separator_stays_in_the_form(node, new_client, text):
    node.offer = LEAN
    client = new_client(node.url)
    open_stream(client, node)
    client.check("api", key="ann", attributes={"user": text})
    assert node.lines[-1] == []
    assert node.sent("/v1/check")[-1] == {"policy": "api", "key": "ann", "attributes": {"user": text}}


def test_a_node_without_lean_lines_gets_requests(node, new_client):
    node.offer = "Upgrade: drossel-checks"
    client = new_client(node.url)
    after = 0
    while after < 10:
        assert not client.check("api", key="ann").degraded
        after += node.upgrades
    assert (node.upgrades, node.lines) == (1, [])


class Routing:
    """Three nodes and their client. Each node decides the key "warm" itself.

    Other keys are names of their owners, and are answered while `gate` is set.
    """

    def __init__(self, new_node):
        self.gate = threading.Event()
        self.gate.set()
        self.nodes = [new_node() for _ in range(3)]
        for node, name in zip(self.nodes, ["n1", "nö 2", "n3"], strict=True):
            node.name, node.offer = name, f"{LEAN}\r\nDrossel-Node: {quote(name)}"
            node.answers["/v1/check"] = partial(self.answer, name)
        self.client = AsyncDrossel([node.url for node in self.nodes], timeout=90)

    def answer(self, name, body):
        if body["key"] != "warm":
            self.gate.wait(PATIENCE)
            name = body["key"]
        answer = {"allowed": True, "limit": 1, "remaining": 1, "reset_after": "0s", "window": "0s"}
        return {**answer, "policy": "", "limit_name": "", "unit": "", "decided_by": "owner", "node": name}

    async def learn_owner(self):
        """Orders the nodes: the main one, the owner of the default key, and the third."""
        while not any(node.lines for node in self.nodes):
            await self.check("warm")
        self.nodes.sort(key=lambda node: -len(node.lines))
        while not self.nodes[1].lines:
            await self.check()

    def check(self, key=None):
        return self.client.check("api", key=key or self.nodes[1].name)

    async def count(self, *work):
        """Returns how many checks each node receives during the work."""
        before = [len(node.calls) for node in self.nodes]
        await asyncio.gather(*work)
        return [len(node.calls) - n for node, n in zip(self.nodes, before, strict=True)]


@pytest.fixture
def routing(new_node, clock):
    return Routing(new_node)


def test_a_forwarded_key_goes_to_its_owner_one_check_at_a_time(routing):
    async def main():
        await routing.learn_owner()
        assert await routing.count(routing.check()) == [0, 1, 0]
        assert await routing.count(*map(routing.check, [None, None, None, "warm"])) == [3, 1, 0]

    asyncio.run(main())


def test_an_owner_that_has_not_decided_lately_gets_no_check_until_it_has_decided_a_forwarded_one(routing, clock):
    async def main():
        await routing.learn_owner()
        clock.now += 31
        assert [await routing.count(routing.check()) for _ in range(2)] == [[1, 0, 0], [0, 1, 0]]

    asyncio.run(main())


def test_requests_avoid_a_stalled_owner_and_the_main_node_that_waits_for_it(routing, clock):
    async def check_meanwhile():
        clock.now += 10
        for _ in range(4):
            await routing.check("warm")
        routing.gate.set()

    async def main():
        await routing.learn_owner()
        routing.gate.clear()
        assert await routing.count(routing.check(), routing.check(), check_meanwhile()) == [1, 1, 4]

    asyncio.run(main())
