import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { Socket } from "node:net";
import { test } from "node:test";

import { Drossel } from "drossel";
import { limit } from "drossel/fetch";

import { LineStream } from "../dist/stream.js";
import { LEAN, mockNode, openStream } from "./mock.js";

const ALLOWED = { allowed: true, node: "n1", http: { headers: {} } };

async function streaming(t, options = {}, answer = () => ALLOWED) {
  const node = Object.assign(await mockNode(t, answer), { offer: LEAN });
  const drossel = new Drossel({ urls: node.url, timeoutMs: 600_000, onError() {}, ...options });
  t.after(() => drossel.close());
  await openStream(drossel, node);
  return { node, drossel };
}

test("the checks of a middleware share one timer", async (t) => {
  const { node, drossel } = await streaming(t);
  const limited = limit(drossel, { policy: "api", key: () => "ann" });
  const before = node.lines;
  let timers = 0;
  const hook = createHook({ init: (_, type) => (timers += Number(type === "Timeout")) }).enable();
  for (let i = 0; i < 100; i++) {
    await limited(new Request(node.url), () => new Response());
  }
  hook.disable();
  assert.deepEqual({ lines: node.lines - before, timers }, { lines: 100, timers: 0 });
});

test("a line without an answer times out, and is not sent again", async (t) => {
  const { node, drossel } = await streaming(t, { timeoutMs: 200 }, ({ key }) => key === "warm" && ALLOWED);
  const { allowed, degraded } = await drossel.check("api", { key: "ann" });
  assert.deepEqual([allowed, degraded, node.calls.filter(({ key }) => key === "ann").length], [true, true, 1]);
});

test("a text with a separator stays in the form", async (t) => {
  const { node, drossel } = await streaming(t);
  for (const text of ["a\tkb", "a\n+1\t{}", "\u{1F426}"]) {
    await drossel.check("api", { key: "ann", attributes: { user: text } });
    assert.deepEqual(node.calls.at(-1), { path: "/v1/check", policy: "api", key: "ann", attributes: { user: text }, fields: [] });
  }
});

test("the form of a middleware follows its functions", async (t) => {
  const { node, drossel } = await streaming(t);
  const from = (name) => (request) => JSON.parse(request.headers.get("X-Options"))[name];
  const names = ["policy", "cost", "costs", "checkOnly"];
  const limited = limit(drossel, { key: () => "ann", ...Object.fromEntries(names.map((name) => [name, from(name)])) });
  const options = { policy: "a" };
  for (const change of [{}, { policy: "b" }, { cost: 2 }, { checkOnly: true }, { costs: { tokens: 1 } }, { costs: { tokens: 2 } }]) {
    Object.assign(options, change);
    await limited(new Request(node.url, { headers: { "X-Options": JSON.stringify(options) } }), () => new Response());
    const { policy, cost, costs, check_only: checkOnly } = node.calls.at(-1);
    assert.deepEqual(JSON.parse(JSON.stringify({ policy, cost, costs, checkOnly })), options);
  }
});

test("the response to the upgrade may arrive line by line", () => {
  const socket = new Socket();
  const stream = new LineStream(() => socket, "", { timeoutMs: 30_000 });
  for (const line of ["HTTP/1.1 101 Switching Protocols", LEAN, "Drossel-Node: n1", ""]) {
    socket.emit("data", Buffer.from(`${line}\r\n`));
  }
  assert.deepEqual([stream.state, stream.name], ["open", "n1"]);
  stream.close();
});

test("a node without lean lines gets requests", async (t) => {
  const node = Object.assign(await mockNode(t, () => ALLOWED), { offer: "Upgrade: drossel-checks" });
  const drossel = new Drossel({ urls: node.url, timeoutMs: 30_000 });
  for (let after = 0; after < 10; after += node.upgrades) {
    assert.equal((await drossel.check("api", { key: "ann" })).degraded, false);
  }
  assert.deepEqual([node.upgrades, node.lines], [1, 0]);
});

/**
 * Starts three nodes, and a client that has learned the owner of a key. Each node decides the key "warm" itself. Other
 * keys are names of their owners, and are answered once `cluster.gate` resolves.
 */
async function routing(t) {
  const cluster = { now: 1, gate: undefined };
  t.mock.method(performance, "now", () => cluster.now);
  const nodes = await Promise.all(["n1", "nö 2", "n3"].map(async (name) => {
    const node = await mockNode(t, async ({ key }) => {
      await (key !== "warm" && cluster.gate);
      return { allowed: true, decided_by: "owner", node: key === "warm" ? name : key };
    });
    return Object.assign(node, { name, offer: `${LEAN}\r\nDrossel-Node: ${encodeURIComponent(name)}` });
  }));
  const drossel = new Drossel({ urls: nodes.map(({ url }) => url), timeoutMs: 90_000 });
  t.after(() => drossel.close());
  await openStream(drossel, { get lines() { return nodes.reduce((sum, { lines }) => sum + lines, 0); } });
  const [main, owner, third] = nodes.toSorted((a, b) => b.lines - a.lines);
  const check = (key = owner.name) => drossel.check("api", { key });
  await check();
  cluster.now += 1000;
  while (owner.lines === 0) {
    await check();
  }
  /** Returns how many checks the main node, the owner and the third node receive during `work`. */
  async function count(work) {
    const before = [main, owner, third].map(({ calls }) => calls.length);
    await work();
    return [main, owner, third].map(({ calls }, i) => calls.length - before[i]);
  }
  return { cluster, check, count };
}

test("a forwarded key goes to its owner, one check at a time", async (t) => {
  const { check, count } = await routing(t);
  assert.deepEqual(await count(check), [0, 1, 0]);
  assert.deepEqual(await count(() => Promise.all([check(), check(), check(), check("warm")])), [3, 1, 0]);
});

test("an owner that has not decided lately gets no check, until it has decided a forwarded one", async (t) => {
  const { cluster, check, count } = await routing(t);
  cluster.now += 31_000;
  assert.deepEqual([await count(check), await count(check)], [[1, 0, 0], [0, 1, 0]]);
});

test("while the main node waits for a stalled owner, requests avoid both", async (t) => {
  const { cluster, check, count } = await routing(t);
  const { promise, resolve } = Promise.withResolvers();
  cluster.gate = promise;
  const received = await count(async () => {
    const stalled = [check(), check()];
    cluster.now += 10_000;
    for (let i = 0; i < 4; i++) {
      await check("warm");
    }
    resolve();
    await Promise.all(stalled);
  });
  assert.deepEqual(received, [1, 1, 4]);
});
