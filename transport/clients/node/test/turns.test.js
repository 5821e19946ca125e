import assert from "node:assert/strict";
import { test } from "node:test";

import { Drossel, pacedFetch } from "../dist/index.js";
import { FakeDrossel } from "../dist/testing.js";
import { batched, mockNode } from "./mock.js";

test("cancels the late grant of an aborted call", async (t) => {
  let grant;
  const granted = new Promise((resolve) => (grant = resolve));
  const check = batched(() => ({ allowed: false, http: { headers: {}, needs_reservation: true } }));
  const node = await mockNode(t, (call) => (call.path === "/v1/reserve" ? granted : check(call)));
  const paced = pacedFetch(new Drossel({ urls: node.url, timeoutMs: 1000 }), "slots", { fetch: assert.fail });
  const abort = new AbortController();
  const waiting = paced("https://api.test", { signal: abort.signal });
  await node.next("/v1/reserve");
  abort.abort();
  await assert.rejects(waiting, { name: "AbortError" });
  await node.next("/livez"); // a timeout has passed
  grant({ allowed: true, id: "r1", life: "30s" });
  assert.equal((await node.next("/v1/cancel")).id, "r1");
});

for (const timeoutMs of [undefined, 120_000]) {
  test(`aborted calls do not shorten the wait of a later one, with timeoutMs ${timeoutMs}`, async (t) => {
    let now = 0;
    t.mock.method(performance, "now", () => now);
    const client = new FakeDrossel();
    const check = t.mock.method(client, "checkEncoded");
    let abort;
    const fetch = async () => {
      now += 50_000;
      abort.abort();
      throw abort.signal.reason;
    };
    const paced = pacedFetch(client, "partner", { fetch, timeoutMs });
    for (let i = 0; i < 5; i++) {
      abort = new AbortController();
      await assert.rejects(paced("https://api.test", { signal: abort.signal }), { name: "AbortError" });
    }
    assert.deepEqual(check.mock.calls.map((call) => call.arguments[1].maxWaitMs), Array(5).fill(60_000));
  });
}
