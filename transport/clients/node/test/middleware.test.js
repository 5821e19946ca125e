// What the shared cases do not cover, in each framework.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { decisionOf, Drossel } from "drossel";
import { limit as limitFastify } from "drossel/fastify";
import { limit } from "drossel/fetch";
import Fastify from "fastify";

import { apps } from "./apps.js";
import { mockNode, urlOf } from "./mock.js";

/** Answers for policies that are named after their remaining tokens. */
function byName({ policy }) {
  const http = { headers: { "X-RateLimit-Remaining": policy, [`X-Only-${policy}`]: "1" } };
  const denial = { status: 429, body: "{}", headers: { ...http.headers, "Content-Type": "application/problem+json" } };
  const allowed = policy !== "0";
  return { allowed, limit: 10, remaining: Number(policy), http: allowed ? http : denial, id: "a", costs: { tokens: 1 } };
}

const onDeny = {
  express: (_, response) => response.send("slow down"),
  fastify: (_, reply) => reply.send("slow down"),
  hono: (c) => c.text("slow down", 429),
  fetch: () => new Response("slow down", { status: 429 }),
};

for (const [framework, start] of Object.entries(apps)) {
  async function serve(t, options) {
    const node = await mockNode(t, byName);
    const drossel = new Drossel({ urls: node.url, timeoutMs: 30_000, onError() {} });
    const server = await start(drossel, () => options);
    return { node, server, url: urlOf(t, server) };
  }

  describe(framework, () => {
    test("nested middlewares report the tightest limit, and charge once", async (t) => {
      for (const policies of [["2", "5", "2"], ["5", "2"], ["5", "0"]]) {
        const { node, url } = await serve(t, policies.map((policy) => ({ policy })));
        const { headers } = await fetch(url);
        assert.equal(headers.get("X-RateLimit-Remaining"), String(Math.min(...policies)));
        assert.equal(headers.get("X-Only-5"), null);
        assert.equal(node.calls.length, 2);
      }
    });

    test("skip bypasses the limiter", async (t) => {
      const { node, url } = await serve(t, [{ policy: "0", skip: async () => true }]);
      assert.deepEqual([(await fetch(url)).status, node.calls], [200, []]);
    });

    test("onDeny writes the response", async (t) => {
      const response = await fetch((await serve(t, [{ policy: "0", onDeny: onDeny[framework] }])).url);
      assert.deepEqual([response.status, await response.text()], [429, "slow down"]);
      assert.equal(response.headers.get("X-RateLimit-Remaining"), "0");
      assert.match(response.headers.get("Content-Type"), /^text/);
    });

    test("settles the declared costs, and reports a failure", async (t) => {
      const { node, url } = await serve(t, [{ policy: "5", inFlight: true, costs: { tokens: 9 } }]);
      const settled = node.next("/v1/settle");
      await (await fetch(url, { headers: { "X-Status": "502" } })).text();
      assert.deepEqual(await settled, { path: "/v1/settle", id: "a", used: { tokens: 9 }, failed: true });
    });

    test("an inner denial is not a failure of the backend", async (t) => {
      const { node, url } = await serve(t, [{ policy: "5", inFlight: true }, { policy: "0" }]);
      const settled = node.next("/v1/settle");
      await (await fetch(url)).text();
      assert.equal((await settled).failed, undefined);
    });

    // The timeout is shorter than the 30 s after which the slot is given up anyway.
    test("a disconnected request keeps its slot until the handler is done", { timeout: 25_000 }, async (t) => {
      const { node, server, url } = await serve(t, [{ policy: "5", inFlight: true, countIf: () => false }]);
      const controller = new AbortController();
      const closed = new Promise((resolve) => server.on("request", (_, response) => response.on("close", resolve)));
      const settled = node.next("/v1/settle");
      let early;
      const gate = await mockNode(t, async () => {
        controller.abort();
        await closed;
        await fetch(node.url); // a settlement would have arrived by now
        early = node.calls.some(({ path }) => path === "/v1/settle");
        return {};
      });
      await assert.rejects(fetch(url, { headers: { "X-Gate": gate.url }, signal: controller.signal }));
      assert.deepEqual([(await settled).abandoned, early], [true, false]);
    });
  });
}

test("a handler can read the decision, and settle it", async (t) => {
  const node = await mockNode(t, byName);
  const limited = limit(new Drossel({ urls: node.url, timeoutMs: 30_000 }), { policy: "5", inFlight: true });
  const request = new Request(node.url);
  const response = await limited(request, async () => {
    await decisionOf(request).settle({ tokens: 3 });
    return Response.redirect(node.url); // its headers are immutable
  });
  assert.equal(response.headers.get("X-RateLimit-Remaining"), "5");
  assert.deepEqual(node.calls.slice(1), [{ path: "/v1/settle", id: "a", used: { tokens: 3 } }]);
});

test("Fastify skips the handler of a denied request, even with a slow onSend hook", async (t) => {
  const node = await mockNode(t, byName);
  const drossel = new Drossel({ urls: node.url, timeoutMs: 30_000 });
  const served = [];
  const app = Fastify()
    .addHook("preHandler", limitFastify(drossel, { policy: (request) => request.params.left, inFlight: true }))
    .addHook("onSend", async () => void (await fetch(node.url)))
    .get("/:left", async (request) => served.push(request.params.left));
  const settled = node.next("/v1/settle");
  assert.deepEqual([(await app.inject("/0")).statusCode, (await app.inject("/5")).statusCode], [429, 200]);
  assert.deepEqual([served, (await settled).failed], [["5"], false]);
});

test("rejects options that would be ignored", async (t) => {
  const drossel = new Drossel({ urls: (await mockNode(t, byName)).url });
  assert.throws(() => limit(drossel, { polcy: "api" }), /no option polcy/);
  assert.throws(() => limit(drossel, { key: () => "ann" }), /needs a policy/);
});
