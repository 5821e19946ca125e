"""Compares the client's CPU time for a check with that of redis-py for a Lua script.

Usage: PYTHONPATH=src python tests/bench.py DROSSEL_URL REDIS_URL
"""

import asyncio
import statistics
import sys
import time

import redis
import redis.asyncio

from drossel import AsyncDrossel, Drossel

ROUNDS = 5
CHECKS = 2000
PARALLEL = 50
LIMIT = {"rate": "1000000/s"}
SCRIPT = """
local count = redis.call('incr', KEYS[1])
if count == 1 then redis.call('expire', KEYS[1], ARGV[1]) end
return count
"""


async def blocking(check):
    for i in range(CHECKS):
        assert check(f"bench-{i % PARALLEL}")


async def parallel(check):
    async def worker(key):
        for _ in range(CHECKS // PARALLEL):
            assert await check(key)

    await asyncio.gather(*(worker(f"bench-{i}") for i in range(PARALLEL)))


async def measure(load, check):
    started = time.process_time()
    await load(check)
    return (time.process_time() - started) / CHECKS * 1e6


async def compare(load, drossel, store):
    script = store.register_script(SCRIPT)
    checks = [lambda key: drossel.check("bench", key=key, limit=LIMIT), lambda key: script([key], [60])]
    rounds = [[await measure(load, check) for check in checks] for _ in range(ROUNDS)]
    ours, theirs = map(statistics.median, zip(*rounds, strict=True))
    print(f"{load.__name__}: Drossel {ours:.0f} µs, Redis {theirs:.0f} µs, ratio {ours / theirs:.2f}")


async def main(drossel_url, redis_url):
    options = {"timeout": 5, "fail_closed": True}
    await compare(blocking, Drossel(drossel_url, **options), redis.from_url(redis_url))
    async with redis.asyncio.from_url(redis_url) as store:
        await compare(parallel, AsyncDrossel(drossel_url, **options), store)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
