// The wrappers in Go and Python are tested with the same file.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Backlog } from "../dist/backlog.js";
import { PacedRate } from "../dist/paced-rate.js";
import { Call, Timing } from "../dist/timing.js";

const { rates, traces } = JSON.parse(readFileSync(new URL("../../traces.json", import.meta.url), "utf8"));

test("derives the limits of a rate", () => {
  for (const { rate, cost = 1, maxWait, window, pacer, wait } of rates) {
    const got = new PacedRate(rate, undefined, maxWait);
    assert.equal(got.window.rate, `${window} sliding`);
    assert.equal(got.pace(cost).spaced ? got.pacer(0).rate : undefined, pacer && `${pacer} paced`);
    assert.equal(Math.floor(got.maxWaitMs(cost)), wait);
  }
});

function describe(name, { state, retryAfter, wakeAt, refund }) {
  const time = state === "limited" ? retryAfter : wakeAt;
  return `${name} ${state}${time === Infinity ? "" : ` ${Math.floor(time)}`}${refund ? ` refund ${refund}` : ""}`;
}

for (const { name: title, rate, steps } of traces) {
  test(title, () => {
    const timing = new Timing();
    const backlog = new Backlog(rate, timing);
    const calls = {};
    const shown = {};
    let awake; // only these notice a change
    for (const [step, want] of steps) {
      const [now, event, name, ms, cost = 1, timeout = Infinity] = step.split(" ").map((word) => (isNaN(word) ? word : +word));
      awake = new Set([name]);
      if (event === "add") {
        calls[name] = new Call(now, now + (ms ?? 60_000), now + timeout, cost);
        calls[name].wake = () => awake.add(name);
        calls[name].cancellable = true;
      }
      if (["add", "tick", "leave"].includes(event)) {
        backlog[event](calls[name], now);
      } else if (event === "answered") {
        timing.answers.add(ms, now);
      } else if (event === "cancelled") {
        calls[name].end(true, now);
        backlog.leave(calls[name], now);
      } else if (event === "completed") {
        calls[name].end(false, now);
      } else {
        backlog.answer(calls[name], event, ms ?? 0, now);
      }
      const changed = Object.keys(calls).filter((each) => awake.has(each) && shown[each] !== describe(each, calls[each]));
      changed.forEach((each) => (shown[each] = describe(each, calls[each])));
      assert.equal(changed.map((each) => shown[each]).join(", "), want, step);
    }
  });
}
