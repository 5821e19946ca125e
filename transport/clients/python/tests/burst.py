"""Sends bursts of 1,000 parallel checks with 1,024 open files, until its input ends.

Usage: burst.py CA_FILE URL...

The policy "api" must admit 10 requests per key. After each round it prints how many checks the
asyncio client and the blocking client have admitted, and the errors.
"""

import asyncio
import itertools
import os
import resource
import select
import ssl
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from drossel import AsyncDrossel, Drossel

CHECKS = 1000


async def with_tasks(client, key):
    return await asyncio.gather(*(client.check("api", key=key) for _ in range(CHECKS)))


def with_threads(client, key, pool):
    start = threading.Barrier(CHECKS)

    def check(_):
        start.wait()
        return client.check("api", key=key)

    return list(pool.map(check, range(CHECKS)))


def main(ca, *urls):
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))
    for _ in range(900):  # the sockets of an app's requests
        os.open(os.devnull, os.O_RDONLY)
    errors = []
    options = {"tls": ssl.create_default_context(cafile=ca), "timeout": 30, "on_error": errors.append}
    tasks, threads = AsyncDrossel(urls, **options), Drossel(urls, **options)
    with asyncio.Runner() as runner, ThreadPoolExecutor(CHECKS) as pool:
        for i in itertools.count():
            bursts = runner.run(with_tasks(tasks, f"tasks-{i}")), with_threads(threads, f"threads-{i}", pool)
            print(*(sum(map(bool, decisions)) for decisions in bursts), *set(map(str, errors)), flush=True)
            errors.clear()
            if select.select([sys.stdin], [], [], 0)[0]:
                return


if __name__ == "__main__":
    main(*sys.argv[1:])
