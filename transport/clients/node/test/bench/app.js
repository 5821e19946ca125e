// The Express app of the benchmark: node app.js none | drossel URL | redis HOST:PORT

import { Drossel } from "drossel";
import { limit } from "drossel/express";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";

const [limiter, address] = process.argv.slice(2);
const key = (request) => request.get("x-user");
const app = express();

// Both limiters set the IETF and the X-RateLimit headers, and fail the request if they cannot decide it.
if (limiter === "drossel") {
  app.use(limit(new Drossel({ urls: address, failClosed: true, timeoutMs: 10_000 }), { policy: "api", key }));
} else if (limiter === "redis") {
  const redis = new Redis(`redis://${address}`);
  const store = new RedisStore({ sendCommand: (...command) => redis.call(...command) });
  app.use(rateLimit({ windowMs: 60_000, limit: 1e6, standardHeaders: "draft-8", keyGenerator: key, store }));
}
app.get("/", (_, response) => response.send("ok"));
app.get("/cpu", (_, response) => response.json(process.cpuUsage()));

const server = app.listen(0, "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}`));
