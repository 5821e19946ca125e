// A burst uses few connections, and never fails open while the nodes work.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import dns from "node:dns";
import { test } from "node:test";
import { promisify } from "node:util";

import { Drossel } from "drossel";

import { batched, mockNode } from "./mock.js";

const allow = batched(() => ({ allowed: true }));
const times = (length, call) => Promise.all(Array.from({ length }, (_, i) => call(i)));
const client = (node, options) => new Drossel({ urls: node.url, timeoutMs: 30_000, onError() {}, ...options });

test("checks beyond maxPending are denied, and the others share few connections", async (t) => {
  const node = await mockNode(t, allow);
  const errors = [];
  const drossel = client(node, { maxPending: 2000, onError: (error) => errors.push(error.code) });
  const decisions = await times(2001, () => drossel.check("api", { http: {} }));
  const { allowed, degraded, refusal, http } = decisions.pop();
  assert.deepEqual([allowed, degraded, refusal, http.status, errors], [false, false, "client_overloaded", 503, ["overloaded"]]);
  assert.ok(decisions.every((d) => d.allowed));
  assert.ok(node.connections <= 8, `${node.connections} connections`);
  assert.equal((await drossel.check("api", { http: {} })).allowed, true);
});

test("waiters of one key block neither another key nor a settlement", async (t) => {
  const node = await mockNode(t, async ({ key }) => {
    if (key === "busy") {
      await settled;
    }
    return { allowed: true, id: "a" };
  });
  const settled = node.next("/v1/settle");
  const drossel = client(node);
  const waiting = times(300, () => drossel.wait("api", { key: "busy" }));
  await drossel.reserve("api", { key: "other", maxWaitMs: 1000 }, () => {});
  assert.ok((await waiting).every(({ degraded }) => !degraded));
  assert.ok(node.connections < 100, `${node.connections} connections`);
});

test("a backlog does not wait for a node that has failed meanwhile", async (t) => {
  const node = await mockNode(t, (_, response) => void response.destroy());
  const drossel = client(node);
  assert.ok((await times(2000, () => drossel.check("api"))).every(({ degraded }) => degraded));
  assert.equal(node.calls.length, 8);
});

test("a process without free file descriptors denies", async (t) => {
  const node = await mockNode(t, allow);
  // A thread of the runtime may close a file after the loop. The node then decides, and the program starts over.
  const program = `
    const drossel = new (require("drossel").Drossel)({ urls: process.argv[1], onError() {} });
    const { stdout } = process;
    (async function check() {
      try { for (;;) fs.openSync("package.json"); } catch {}
      const { allowed, degraded, refusal } = await drossel.check("api");
      return allowed && !degraded ? drossel.close().then(check) : stdout.write(allowed + " " + refusal);
    })();`;
  const script = 'ulimit -n 64 && exec node --no-experimental-require-module -e "$0" "$1"'; // which also loads dist/cjs
  const env = { PATH: process.env.PATH }; // with NODE_EXTRA_CA_CERTS, a thread reads that file during the loop
  await Promise.all([node.url, node.url.replace("127.0.0.1", "localhost")].map(async (url) => {
    const { stdout } = await promisify(execFile)("sh", ["-c", script, program, url], { env });
    assert.equal(stdout, "false client_overloaded", url);
  }));
});

test("repeats a lookup that may have lacked a file descriptor", async (t) => {
  const node = await mockNode(t, allow);
  const notFound = Object.assign(new Error("not found"), { code: "ENOTFOUND", syscall: "getaddrinfo" });
  let failures = 2; // the lookup of all addresses, and that of the first connection
  t.mock.method(dns, "lookup", (_, __, done) => {
    process.nextTick(done, failures-- > 0 ? notFound : null, [{ address: "127.0.0.1", family: 4 }]);
  });
  const { degraded } = await client({ url: node.url.replace("127.0.0.1", "localhost") }).check("api");
  assert.deepEqual([degraded, node.calls.length], [false, 1]);
});

test("fails over between the addresses of a name", { skip: process.platform !== "linux" }, async (t) => {
  const broken = await mockNode(t, (_, response) => void response.destroy());
  const { port } = new URL(broken.url);
  await mockNode(t, allow, { host: "127.0.0.2", port });
  const found = ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
  t.mock.method(dns, "lookup", (_, __, done) => process.nextTick(done, null, found));
  t.mock.method(performance, "now", () => 1);
  const drossel = client({ url: `http://localhost:${port}` });
  let degraded = 0;
  for (let i = 0; i < 20; i++) {
    degraded += (await drossel.check("api")).degraded;
  }
  assert.ok(degraded <= 2, `${degraded} checks were decided by no node`);
});

test("repeats a check that meets the close of an idle connection", async (t) => {
  let now = 1;
  t.mock.method(performance, "now", () => now);
  const stopping = await mockNode(t, (call, response) => (now === 1 ? allow(call) : void response.destroy()));
  const drossel = client({ url: [stopping.url, (await mockNode(t, allow)).url] });
  await drossel.check("api");
  await drossel.check("api");
  now += 500;
  assert.deepEqual([(await drossel.check("api")).degraded, stopping.calls.length], [false, 2]);
});
