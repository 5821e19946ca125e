"""Calls each URL on its input, and prints the status. Its arguments are `sync` or `async`, and the nodes."""

import asyncio
import sys

import httpx

from drossel import AsyncDrossel, Drossel
from drossel.httpx import AsyncPacedTransport, PacedTransport

mode, *urls = sys.argv[1:]
with asyncio.Runner() as runner:
    if mode == "async":
        partner = httpx.AsyncClient(transport=AsyncPacedTransport(AsyncDrossel(urls), "partner", rate="20/s"))
    else:
        partner = httpx.Client(transport=PacedTransport(Drossel(urls), "partner", rate="20/s"))
    print("ready", flush=True)
    for url in sys.stdin:
        response = partner.post(url.strip(), content="order")
        print((runner.run(response) if mode == "async" else response).status_code, flush=True)
