import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";

import { Admin } from "drossel";

import { mockNode } from "./mock.js";

test("lists all pages", async (t) => {
  const node = await mockNode(t, ({ path }) => (path.endsWith("user=a%26b&after=x") ? { keys: [2] } : { keys: [1], next: "x" }));
  assert.deepEqual(await Readable.from(new Admin({ urls: node.url }).listApiKeys({ user: "a&b" })).toArray(), [1, 2]);
});

test("rejects arguments that would select or change something else", async (t) => {
  const node = await mockNode(t, () => ({}));
  const admin = new Admin({ urls: node.url });
  for (const call of [
    () => admin.listApiKeys({ tenant: undefined }),
    () => admin.usageHistory("chat", { subject: "" }),
    () => admin.deleteOverride("api", ".."),
    () => admin.revokeApiKey("the-secret"),
    () => admin.createApiKey({ expiresAt: new Date("soon") }),
    () => admin.addCredits("prepaid", "acme", 0.1 + 0.2, { id: 1 }),
    () => admin.addCredits("prepaid", "acme", 1, {}),
  ]) {
    await assert.rejects(async () => call(), /^TypeError: drossel: /, String(call));
  }
  assert.deepEqual(node.calls, []);
});
