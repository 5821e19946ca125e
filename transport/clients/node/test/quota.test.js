// Quotas in code. local.json has their arithmetic and headers.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Drossel } from "drossel";
import { limit } from "drossel/hono";
import { FakeDrossel } from "drossel/testing";
import { Hono } from "hono";

import { failure, LEAN, mockNode, openStream } from "./mock.js";

/** Returns a client, and the messages of its errors. */
function client(options) {
  const errors = [];
  return [new Drossel({ timeoutMs: 30_000, onError: (error) => errors.push(error.message), ...options }), errors];
}

/** Returns a function that sends a request for each query, and returns their statuses. */
function serve(drossel, options) {
  const app = new Hono().use(limit(drossel, { policy: "exports", key: () => "ann", ...options })).get("/", (c) => c.text("ok"));
  return async (...queries) => {
    const statuses = [];
    for (const query of queries) {
      statuses.push((await app.request(`/?${query}`)).status);
    }
    return statuses;
  };
}

const fromQuery = (c) => c.req.query("quota");
const setDate = (t, date) => t.mock.timers.enable({ apis: ["Date"], now: Date.parse(date) });

test("a quota from a function keeps its usage when the amount changes, and renews with the month", async (t) => {
  setDate(t, "2028-02-29T23:00:00Z");
  const [drossel, errors] = client({ local: true });
  const get = serve(drossel, { rate: "100/s", quota: fromQuery });
  assert.deepEqual(await get("quota=1/month", "quota=1/month", "quota=2/month", "quota=2/month"), [200, 429, 200, 429]);
  t.mock.timers.tick(3_600_000);
  assert.deepEqual(await get("quota=1/month", "quota=1/month", "", "quota=5/s"), [200, 429, 500, 500]);
  assert.deepEqual(errors.map((error) => /quota function at .*quota\.test\.js.* want one quota/.test(error)), [true, true]);
});

test("a clock that steps back does not renew a quota", async (t) => {
  setDate(t, "2028-03-01T00:00:00Z");
  const [drossel] = client({ local: true });
  const retryAfterMs = async (date) => {
    t.mock.timers.setTime(Date.parse(date));
    return (await drossel.check("exports", { key: "ann", limit: { quota: "1/day" } })).retryAfterMs;
  };
  assert.equal(await retryAfterMs("2028-03-01T00:00:00Z"), undefined);
  assert.equal(await retryAfterMs("2028-02-29T23:00:00Z"), 25 * 3_600_000);
  assert.equal(await retryAfterMs("2027-01-01T23:00:00Z"), 3_600_000);
});

test("a quota needs a name", async () => {
  const [drossel, errors] = client({ local: true });
  assert.throws(() => limit(drossel, { rate: "5/s", quota: "9/month" }), /needs a name.*option policy/);
  assert.deepEqual(await serve(drossel, { rate: "5/s", quota: "9/month", policy: () => undefined })(""), [500]);
  assert.match(errors.join(), /needs a name/);
});

test("refuses invalid options", async () => {
  const [drossel, errors] = client({ local: true });
  for (const [options, message] of [
    [{ rate: "5/s", quota: undefined }, /quota is empty/],
    [{ rate: undefined, quota: "9/month" }, /rate is empty/],
    [{ quota: 1000 }, /want one quota/],
    [{ quota: "9/month", burst: 2 }, /together with rate/],
    [{ quota: "9/month", inFlight: true }, /does not work with/],
  ]) {
    assert.throws(() => serve(drossel, options), message);
  }
  for (const [options, message] of [[{ quota: "9/fortnight" }, /want one quota/], [{ rate: "9/month" }, /write quota/]]) {
    const get = serve(drossel, options);
    assert.match(errors.pop(), message);
    assert.deepEqual(await get(""), [500]);
  }
});

test("each line has the quota of its request", async (t) => {
  const node = await mockNode(t, () => ({ allowed: true, http: { headers: {} } }));
  node.offer = LEAN;
  const [drossel] = client({ urls: node.url });
  await openStream(drossel, node);
  await serve(drossel, { rate: "5/s", quota: fromQuery })("quota=1/day", "quota=2/day");
  assert.deepEqual(node.calls.slice(-2).map((call) => call.limit), [{ rate: "5/s", quota: "1/day" }, { rate: "5/s", quota: "2/day" }]);
});

for (const [name, error, message] of [
  ["without a data directory", { reason: "mismatch", message: "add --data-dir" }, /add --data-dir/],
  ["of 0.9", { message: 'invalid request: unknown field "limit.quota", known fields: burst, rate' }, /upgrade all to 0\.10/],
]) {
  test(`a daemon ${name} causes status 500`, async (t) => {
    const node = await mockNode(t, (_, response) => failure(response, 400, { code: "invalid_argument", ...error }));
    const [drossel, errors] = client({ urls: node.url, failLocal: true });
    assert.deepEqual(await serve(drossel, { quota: "9/month" })(""), [500]);
    assert.match(errors.join(), message);
    await assert.rejects(drossel.check("exports", { key: "ann", limit: { quota: "9/month" } }), message);
  });
}

test("failLocal counts a quota, and refunds the responses that do not count", async (t) => {
  setDate(t, "2028-02-10T00:00:00Z");
  const node = await mockNode(t, (_, response) => failure(response, 503, { code: "unavailable" }));
  const [drossel] = client({ urls: node.url, failLocal: true });
  const get = serve(drossel, { quota: "1/month", countIf: (_, c) => !c.req.query("free") });
  assert.deepEqual(await get("free=1", "free=1", "", ""), [200, 200, 200, 429]);
});

test("wait takes a quota", async (t) => {
  setDate(t, "2028-02-10T00:00:00Z");
  const [drossel] = client({ local: true });
  const wait = (options) => drossel.wait("exports", { key: "ann", quota: "1/month", maxWaitMs: 60_000, ...options });
  assert.equal((await wait()).allowed, true);
  const { allowed, limitName } = await wait({ rate: "5/s" });
  assert.deepEqual([allowed, limitName], [false, "inline-month"]);
  await assert.rejects(wait({ rate: "5/s", quota: undefined }), /want one quota/);
});

test("the fake records a quota", async () => {
  const fake = new FakeDrossel();
  await serve(fake, { quota: "9/month" })("");
  assert.deepEqual(fake.calls, [{ operation: "check", policy: "exports", key: "ann", quota: "9/month" }]);
});
