// Prints the CPU time that this process needs for a check, beside that for a Lua script in Redis.
// Usage: node cpu.js DROSSEL_URL REDIS_SOCKET

import { Drossel } from "drossel";
import Redis from "ioredis";

const PARALLEL = 50;
const CHECKS = 50_000; // node:http is optimized only after some thousand batches
const ROUNDS = 7;

const [urls, socket] = process.argv.slice(2);
const drossel = new Drossel({ urls, timeoutMs: 30_000, failClosed: true });
const redis = new Redis(socket);
const script = await redis.script("LOAD", `
  local hits = redis.call("INCR", KEYS[1])
  if hits == 1 then redis.call("PEXPIRE", KEYS[1], ARGV[1]) end
  return {hits, redis.call("PTTL", KEYS[1])}`);

async function microseconds(check) {
  const before = process.cpuUsage();
  let sent = 0;
  await Promise.all(Array.from({ length: PARALLEL }, async () => {
    while (sent < CHECKS) {
      if ((await check(`user-${sent++ % 1000}`)).allowed === false) {
        throw new Error("a check was denied");
      }
    }
  }));
  const { user, system } = process.cpuUsage(before);
  return (user + system) / CHECKS;
}

const samples = [[], []];
for (let i = 0; i < ROUNDS; i++) {
  samples[0].push(await microseconds((key) => drossel.check("api", { key })));
  samples[1].push(await microseconds((key) => redis.evalsha(script, 1, key, 60_000)));
}
const [ours, theirs] = samples.map((all) => all.sort((a, b) => a - b)[ROUNDS >> 1]);
console.log(`Drossel ${ours.toFixed(1)} µs, Redis ${theirs.toFixed(1)} µs, ratio ${(ours / theirs).toFixed(2)}`);
redis.disconnect();
