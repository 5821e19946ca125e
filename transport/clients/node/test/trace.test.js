// Calls carry the context of OpenTelemetry's active span.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";

import { Admin, Drossel } from "drossel";

import { batched, failure, mockNode } from "./mock.js";

const API = Symbol.for("opentelemetry.js.api.1");
const SPAN = Symbol.for("OpenTelemetry Context Key SPAN");
const spans = new AsyncLocalStorage();

/** Registers what an SDK does. Its propagator injects the `headers` of the active span. */
function register(t) {
  globalThis[API] = {
    context: {
      active() {
        const span = spans.getStore();
        return { getValue: (key) => (key === SPAN ? span : undefined) };
      },
    },
    propagation: {
      inject(context, carrier, setter) {
        Object.entries(context.getValue(SPAN).headers).forEach(([name, value]) => setter.set(carrier, name, value));
      },
    },
  };
  t.after(() => delete globalThis[API]);
}

const inSpan = (headers, run, traceFlags = 1) => spans.run({ headers, spanContext: () => ({ traceFlags }) }, run);

/** Returns a client, and its node, whose calls have their `headers`. */
async function setUp(t, answer = batched(() => ({ allowed: true }))) {
  register(t);
  const node = await mockNode(t, (call, response) => {
    call.headers = { ...response.req.headers };
    return answer(call, response);
  });
  return { node, drossel: new Drossel({ urls: node.url, timeoutMs: 30_000, failClosed: true }) };
}

const tracesOf = (node) => Object.fromEntries(node.calls.map(({ key, checks, headers }) =>
  [checks?.map((check) => check.key).join() ?? key, headers.traceparent]));

test("each sampled check has its own context, also if it waits for a connection", async (t) => {
  const { node, drossel } = await setUp(t);
  const keys = Array.from({ length: 50 }, (_, i) => `key-${i}`);
  await Promise.all([
    drossel.check("api", { key: "a" }),
    ...keys.map((key) => inSpan({ traceparent: key }, () => drossel.check("api", { key }))),
    drossel.check("api", { key: "b" }),
  ]);
  assert.deepEqual(tracesOf(node), { "a,b": undefined, ...Object.fromEntries(keys.map((key) => [key, key])) });
});

test("checks that are not sampled share a batch, which is not sampled either", async (t) => {
  const { node, drossel } = await setUp(t);
  await Promise.all([
    drossel.check("api", { key: "a" }),
    ...["b", "c"].map((key) => inSpan({ traceparent: key }, () => drossel.check("api", { key }), 0)),
  ]);
  assert.deepEqual(tracesOf(node), { "a,b,c": "b" });
});

test("a repeated check keeps its context", async (t) => {
  const { node } = await setUp(t, (_, response) => failure(response, 503, { code: "unavailable" }));
  const twice = new Drossel({ urls: [node.url, node.url], timeoutMs: 30_000, onError() {} });
  await inSpan({ traceparent: "a" }, () => twice.check("api", { key: "ann" }));
  assert.deepEqual(node.calls.map(({ headers }) => headers.traceparent), ["a", "a"]);
});

test("reservations, refunds and the calls of Admin have the context", async (t) => {
  const { node, drossel } = await setUp(t, () => ({ allowed: true, id: "r" }));
  await inSpan({ traceparent: "a", tracestate: "vendor=1" }, async () => {
    await drossel.reserve("api", { key: "ann" }, () => {});
    await drossel.refund("api", { key: "ann" });
    await new Admin({ urls: node.url }).getCustomer("ann");
  });
  await drossel.close();
  assert.deepEqual(node.calls.map(({ headers }) => [headers.traceparent, headers.tracestate]), Array(4).fill(["a", "vendor=1"]));
});

test("a propagator can only add well-formed trace headers", async (t) => {
  const { node, drossel } = await setUp(t);
  const check = () => drossel.check("api", { key: "ann" });
  await check();
  const plain = node.calls[0].headers;
  const broken = { get traceparent() { throw new Error("broken"); } };
  for (const [headers, added] of [
    [{ "X-B3-TraceId": "1", baggage: "user=ann" }, { "x-b3-traceid": "1" }],
    [{ traceparent: "a", tracestate: "b\r\nX-Other: c" }, { traceparent: "a" }],
    ...["b\n", "b\r", "b\0", "é", "", "b".repeat(2000)].map((tracestate) => [{ tracestate }, {}]),
    [{ "X-Other: c\r\ntraceparent": "a", "Content-Length": "0", Authorization: "Bearer x", Host: "other" }, {}],
    [broken, {}],
  ]) {
    assert.equal((await inSpan(headers, check)).allowed, true);
    assert.deepEqual(node.calls.at(-1).headers, { ...plain, ...added });
  }
});
