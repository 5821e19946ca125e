"""The wrappers in Go and Node.js are tested with the same file."""

import json
from functools import partial
from math import inf
from pathlib import Path

import pytest

from drossel._backlog import Backlog, Rate
from drossel._paced_rate import PacedRate
from drossel._timing import Call, Timing

CASES = json.loads((Path(__file__).parents[2] / "traces.json").read_text())


@pytest.mark.parametrize("case", CASES["rates"])
def test_limits_of_a_rate(case):
    cost = case.get("cost", 1)
    got = PacedRate(case["rate"], None, case["maxWait"] / 1000 if "maxWait" in case else None)
    assert got.window["rate"] == case["window"] + " sliding"
    assert (got.pacer(0)["rate"].removesuffix(" paced") if got.pace(cost).spaced else None) == case.get("pacer")
    assert int(got.max_wait(cost) * 1000) == case["wait"]


def describe(name: str, call: Call) -> str:
    time = call.retry_after if call.state == "limited" else call.wake_at
    text = f"{name} {call.state}" if time == inf else f"{name} {call.state} {int(time)}"
    return f"{text} refund {call.refund}" if call.refund else text


def new_call(now: int, max_wait: int = 60_000, cost: int = 1, timeout: float = inf) -> Call:
    return Call(now, now + max_wait, now + timeout, cost)


@pytest.mark.parametrize("trace", CASES["traces"], ids=lambda trace: trace["name"])
def test_trace(trace):
    timing = Timing()
    backlog = Backlog(Rate(*trace["rate"].values()), timing)
    calls = {}
    shown = {}
    awake = []  # only these notice a change
    for step, want in trace["steps"]:
        now, event, name, *numbers = (int(word) if word.isdigit() else word for word in step.split())
        awake[:] = [name]
        if event == "add":
            calls[name] = new_call(now, *numbers)
            calls[name].wake = partial(awake.append, name)
        if event in ("add", "tick", "leave"):
            getattr(backlog, event)(calls[name], now)
        elif event == "answered":
            timing.answers.add(numbers[0], now)
        elif event == "cancelled":
            calls[name].end(True, now)
            backlog.leave(calls[name], now)
        elif event == "completed":
            calls[name].end(False, now)
        else:
            backlog.answer(calls[name], event, numbers[0] if numbers else 0, now)
        seen = {each: describe(each, call) for each, call in calls.items() if each in awake}
        assert ", ".join(text for each, text in seen.items() if text != shown.get(each)) == want, step
        shown.update(seen)
