// Calls each URL on its input through the nodes in its arguments, and prints the status.

import { createInterface } from "node:readline";

import { Drossel, pacedFetch } from "drossel";

const partner = pacedFetch(new Drossel({ urls: process.argv.slice(2) }), "partner", { rate: "20/s" });
console.log("ready");
for await (const url of createInterface({ input: process.stdin })) {
  const response = await partner(url, { method: "POST", body: "order" });
  await response.text();
  console.log(String(response.status));
}
