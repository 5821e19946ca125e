// Needs a new daemon, whose URL is in LIMITER_URL.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { decisionOf, Drossel } from "drossel";
import { limit } from "drossel/express";
import express from "express";

import { urlOf } from "../mock.js";

const errors = [];
const urls = process.env.LIMITER_URL;
const drossel = new Drossel({ urls, timeoutMs: 30_000, onError: (error) => errors.push(error.message) });

/** Returns a function that asserts the statuses of repeated requests, and returns the last response. */
async function serve(t, options) {
  const app = express().use(limit(drossel, { policy: t.name, ...options }));
  app.use((request, response) => response.status(Number(request.query.status ?? 200)).json(decisionOf(request)?.remaining));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = urlOf(t, server);
  return async (query, ...statuses) => {
    let response;
    for (const status of statuses) {
      response = await fetch(`${url}/?${query}`);
      assert.equal(response.status, status, query);
    }
    return response;
  };
}

test("a rate function", async (t) => {
  const expect = await serve(t, { rate: async ({ query }) => query.rate, key: ({ query }) => query.user });
  await expect("user=ann&rate=2/day", 200, 200, 429);
  await expect("user=ann&rate=3/24h0m0s", 200, 429);
  await expect("user=bob&rate=1/d", 200, 429);
  await expect("rate=1/d", 400);
  for (const invalid of ["", "&rate=", "&rate=5/fortnight"]) {
    await expect(`user=cy${invalid}`, 500);
    assert.match(errors.pop(), /rate function at .*rates\.test\.js:\d+.* want one rate/);
  }
});

test("the counterparts of express-rate-limit's options", async (t) => {
  const expect = await serve(t, {
    rate: () => "1/d",
    burst: 4,
    cost: 2,
    styles: ["draft-06"],
    skip: ({ query }) => "free" in query,
    countIf: (status) => status >= 400,
    onDeny: (_, response) => response.status(418).send("later"),
  });
  assert.equal(await (await expect("status=200", 200)).json(), 2);
  const look = { key: "127.0.0.1", limit: { rate: "1/d", burst: 4 }, checkOnly: true };
  for (let remaining = 0; remaining < 3;) { // the refund may follow the response
    ({ remaining } = await drossel.check(t.name, look));
  }
  const denial = await expect("status=401", 401, 401, 418);
  assert.deepEqual([await denial.text(), denial.headers.get("RateLimit-Limit")], ["later", "4"]);
  await expect("free", 200);
});

test("a quota function", async (t) => {
  const expect = await serve(t, { rate: "100/d", quota: ({ query }) => query.quota, key: () => "ann" });
  await expect("quota=2/year", 200, 200, 429);
  const denial = await expect("quota=3/year", 200, 429);
  assert.match(denial.headers.get("RateLimit-Policy"), /"inline-year";q=3/);
  assert.deepEqual((await denial.json())["violated-policies"], [`${t.name}-year`]);
  const call = { key: "ann", limit: { rate: "100/d", quota: "3/year" } };
  const usage = async () => (await drossel.check(t.name, { ...call, checkOnly: true })).limits.map(({ name, used }) => [name, used]);
  await drossel.refund(t.name, call);
  assert.deepEqual(await usage(), [["inline-1d", 2], ["inline-year", 2]]);
  await drossel.reset(t.name, { key: "ann" });
  assert.deepEqual(await usage(), [["inline-1d", 0], ["inline-year", 0]]);
});

test("wait with a rate", async () => {
  for (const rate of ["2/40ms", "2/40ms sliding", "2/40ms paced"]) {
    const all = await Promise.all(Array.from({ length: 8 }, () => drossel.wait(rate, { key: "ann", rate })));
    assert.ok(all.every((decision) => decision.allowed && decision.waitMs === 0), rate);
  }
  const wait = async (options) => (await drossel.wait("daily", { key: "ann", rate: "1/d", ...options })).allowed;
  assert.deepEqual([await wait(), await wait({ maxWaitMs: 3_600_000 }), await wait({ cost: 2 })], [true, false, false]);
  assert.equal((await drossel.wait("daily", { key: "ann", limit: { rate: "1/d" } })).allowed, false);
  const controller = new AbortController();
  const waiting = [1, 2].map(() => assert.rejects(wait({ signal: controller.signal }), { name: "AbortError" }));
  assert.equal(await wait({ maxWaitMs: 20 }), false);
  controller.abort();
  await Promise.all(waiting);
  await assert.rejects(wait({ rate: undefined }), /want one rate/);
});

test("a middleware's check is an admission", async (t) => {
  const options = { policy: "budget", key: ({ query }) => query.user };
  const expect = await serve(t, options);
  await expect("user=ann", 200);
  const report = await drossel.check("budget", { key: "ann", costs: { output_tokens: 500 }, http: {} });
  assert.ok(report.allowed);
  await expect("user=ann", 429);
  const expectWithCosts = await serve(t, { ...options, costs: { output_tokens: 50 }, maxWaitMs: 0 });
  await expectWithCosts("user=bob", 200, 200, 429);
});
