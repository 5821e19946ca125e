// Needs a new daemon with limits.yaml, whose URL is in LIMITER_URL.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Readable } from "node:stream";
import { test } from "node:test";
import { setInterval } from "node:timers/promises";

import { Admin, Drossel, identityOf } from "drossel";
import { limit } from "drossel/express";
import express from "express";

import { urlOf } from "../mock.js";

const urls = process.env.LIMITER_URL;
const admin = new Admin({ urls });
const drossel = new Drossel({ urls, timeoutMs: 30_000, onError() {} });
const all = (items) => Readable.from(items).toArray();
const byApiKey = limit(drossel, { authenticate: true, attributes: (request) => ({ api_key: request.get("X-Key") }) });

async function serve(t, app) {
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = urlOf(t, server);
  return (path, key = "") => fetch(url + path, { headers: { "X-Key": key } });
}

test("a customer from sign-up to deletion", async (t) => {
  const get = await serve(t, express().use(byApiKey, (request, response) => response.json(identityOf(request))));
  const id = "äcme/eu";
  assert.deepEqual((await admin.setCustomer(id, { tier: "pro", billingDay: 7 })).customer, { id, tier: "pro", billingDay: 7 });
  const { secret, key } = await admin.createApiKey({ tenant: id, user: "ann", expiresAt: new Date("2099-01-01") });
  assert.deepEqual(await (await get("/plan", secret)).json(), { user: "ann", tenant: id, tier: "pro" });
  assert.equal((await get("/plan", "made-up")).status, 401);

  const { limits: [usage] } = await admin.usage("plan", id);
  assert.deepEqual([usage.limit, usage.used, usage.maxOverage], [5, 1, 0]);
  assert.match((await admin.updateApiKey(key.hash, { name: "CI" })).key.expiresAt, /^2099-01-01/);
  assert.deepEqual((await all(admin.listApiKeys({ tenant: id }))).map(({ name }) => name), ["CI"]);
  const view = await admin.getCustomer(id);
  assert.deepEqual([view.hasRecord, view.keys[0].hash], [true, key.hash]);

  await admin.setCustomer(id, { suspended: true });
  assert.deepEqual(await all(admin.listCustomers({ prefix: "äc" })), [{ id, tier: "pro", billingDay: 7, suspended: true }]);
  await admin.revokeApiKey(key.hash);
  await admin.deleteCustomer(id);
  assert.deepEqual([await all(admin.listApiKeys({ tenant: id })), await all(admin.listCustomers())], [[], []]);
});

test("overrides", async () => {
  await admin.setOverride("plan", "a/b", { limits: { requests: "9/3650d" } });
  assert.equal((await drossel.check("plan", { key: "a/b" })).limit, 9);
  assert.match(JSON.stringify((await admin.getOverride("plan", "a/b")).limits), /9\/3650d/);
  assert.deepEqual((await all(admin.listOverrides({ policy: "plan" }))).map(({ parts }) => parts), [["a/b"]]);
  await admin.deleteOverride("plan", "a/b");
  assert.equal(await admin.getOverride("plan", "a/b"), undefined);
  await assert.rejects(admin.getOverride("typo", "a/b"), { code: "not_found" });
});

test("in_flight applies without an option, also by the tier of an API key", async (t) => {
  const { secret } = await admin.createApiKey({ tenant: "busy", tier: "pro" });
  const get = await serve(t, express().use(byApiKey, (_, response) => response.write("open")));
  const responses = await Promise.all([1, 2, 3].map(() => get("/slots", secret)));
  assert.deepEqual(responses.map(({ status }) => status).sort(), [200, 429, 429]);
});

test("each rate in code counts by itself", async (t) => {
  const ok = (_, response) => response.end();
  const app = express();
  app.get("/a", limit(drossel, { rate: "2/d" }), ok);
  app.get("/b", limit(drossel, { rate: "2/d" }), ok);
  app.get("/both", limit(drossel, { policy: "both", rate: "1k/s" }), limit(drossel, { policy: "both", rate: "2/d" }), ok);
  app.get("/anew", (...args) => limit(drossel, { rate: "2/d" })(...args), ok);
  app.get("/typo", limit(drossel, { rate: "2/fortnite" }), ok);
  const get = await serve(t, app);
  for (const status of [200, 200, 429]) {
    for (const path of ["/a", "/b", "/both", "/anew"]) {
      assert.equal((await get(path)).status, status, path);
    }
  }
  assert.equal((await get("/typo")).status, 500);
});

test("usage history keeps the names of units", { timeout: 60_000 }, async (t) => {
  const query = { subject: "acme", from: new Date(), until: new Date(Date.now() + 2 * 86_400_000), by: ["day", "subject"] };
  await drossel.check("chat", { key: "acme", costs: { output_tokens: 97 } });
  for await (const policy of setInterval(100, "chat", { signal: t.signal })) { // until the interval is spooled
    const { rows: [row], total } = await admin.usageHistory(policy, query);
    if (row) {
      assert.deepEqual([row.subject, row.usage.output_tokens, total.output_tokens], ["acme", "97", "97"]);
      return;
    }
  }
});

test("a top-up counts once", async () => {
  const add = (amount) => admin.addCredits("prepaid", ["acme", "eu"], amount, { id: "pay_1" });
  await drossel.check("prepaid", { key: ["acme", "eu"], cost: 3 });
  assert.deepEqual(await add(20), { balance: "22", granted: "25", used: "3", repeated: false });
  assert.deepEqual(await add("20"), { balance: "22", granted: "25", used: "3", repeated: true });
  await assert.rejects(add(21), { name: "DrosselError" });
  assert.equal((await admin.usage("prepaid", ["acme", "eu"])).limits[0].credits.balance, "22");
});

test("a backend acts for a customer", async () => {
  const { key: old } = await admin.createApiKey({ tenant: "initech", name: "CI" });
  const { key } = await admin.rotateApiKey(old.hash);
  assert.deepEqual((await all(admin.listApiKeys({ tenant: "initech" }))).map(({ hash, name }) => [hash, name]), [[key.hash, "CI"]]);
  await admin.rotateApiKey(key.hash, { graceMs: 3_600_000 });
  assert.equal((await admin.charge("plan", "initech", { cost: 2 })).allowed, true);
  assert.equal((await admin.charge("plan", "initech")).allowed, false);
  assert.equal((await admin.refund("plan", "initech")).remaining, 1);
  assert.equal((await admin.eraseCustomer("initech")).apiKeys, 2);
  await assert.rejects(admin.eraseCustomer(undefined), TypeError);
});
