"""Checks as lean lines. test/e2e runs the shared cases over the streams of real daemons."""

import asyncio
from urllib.parse import quote

import pytest
from conftest import ALLOWED, LEAN, STALL, open_stream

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


def test_a_forwarded_key_goes_to_its_owner_one_check_at_a_time(new_node):
    nodes = [new_node(), new_node()]
    times = {"reset_after": "0s", "window": "0s"}
    answer = {"allowed": True, "limit": 1, "remaining": 1, "policy": "", "limit_name": "", "unit": "", **times}
    for node, name in zip(nodes, ["n1", "nö 2"], strict=True):
        node.name, node.offer = name, f"{LEAN}\r\nDrossel-Node: {quote(name)}"
        node.answers["/v1/check"] = lambda body, name=name: {
            **answer,
            "decided_by": "owner",
            "node": name if body["key"] == "warm" else body["key"],
        }

    async def main():
        client = AsyncDrossel([node.url for node in nodes], timeout=600)
        while not any(node.lines for node in nodes):
            await client.check("api", key="warm")
        owner, first = sorted(nodes, key=lambda node: len(node.lines))
        while not owner.lines:
            await client.check("api", key=owner.name)
        before = len(first.lines)
        await client.check("api", key=owner.name)
        await asyncio.gather(*(client.check("api", key=key) for key in [*[owner.name] * 3, "warm"]))
        assert (len(owner.lines), len(first.lines) - before) == (3, 3)

    asyncio.run(main())
