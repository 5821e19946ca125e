"""Executes the commands of the shared cases. ../../README.md describes the protocol.

Usage: driver.py sync|async
"""

import asyncio
import inspect
import json
import sys
from contextlib import AsyncExitStack

from drossel import AsyncDrossel, Drossel, DrosselError


class Thrown(Exception):
    pass


async def resolve(value):
    return await value if inspect.isawaitable(value) else value


def result_of(decision):
    names = ["allowed", "degraded", "remaining", "retry_after", "never", "limit_name"]
    result = {name: getattr(decision, name) for name in names}
    if decision.limits is not None:
        result["limits"] = [limit_of(each) for each in decision.limits]
    return result


def limit_of(usage):
    amounts = {name: float(getattr(usage, name)) for name in ["limit", "used", "reserved", "remaining"]}
    renews = usage.renews and usage.renews.strftime("%Y-%m-%dT%H:%M:%SZ")
    return {"policy": usage.policy, "name": usage.name, "unit": usage.unit, "renews": renews, **amounts}


def options_of(args):
    return {"key" if name == "parts" else name: value for name, value in (args or {}).items()}


class Driver:
    def __init__(self, client_class):
        self.client_class = client_class
        self.drossel = None
        self.errors = []

    async def execute(self, command, reservation=None):
        try:
            return await self.dispatch(reservation, **command) or {}
        except DrosselError as error:
            return {"error": error.code}

    async def dispatch(self, reservation, op, policy=None, args=None, times=1, **rest):
        match op:
            case "new":
                self.drossel = self.client_class(**rest, on_error=self.errors.append)
            case "check" | "wait":
                for _ in range(times):
                    decision = await resolve(getattr(self.drossel, op)(policy, **options_of(args)))
                return result_of(decision)
            case "refund" | "reset":
                await resolve(getattr(self.drossel, op)(policy, **options_of(args)))
            case "reserve":
                return await self.reserve(self.drossel.reserve(policy, **options_of(args)), **rest)
            case "extend":
                return result_of(await resolve(reservation.extend(**args)))
            case "settle" | "cancel":
                await resolve(getattr(reservation, op)(**args or {}))
            case "throw":
                raise Thrown
            case "sleep":
                await asyncio.sleep(rest["seconds"])
            case "serve":
                import apps  # slow, so only if needed

                return {"url": await apps.serve(self.drossel, **rest)}
            case _:
                raise ValueError(op)
        return None

    async def reserve(self, manager, block):
        result = {"block": []}
        try:
            async with AsyncExitStack() as stack:
                enter = stack.enter_context if self.client_class is Drossel else stack.enter_async_context
                reservation = await resolve(enter(manager))
                result |= result_of(reservation)
                for command in block:
                    result["block"].append(await self.execute(command, reservation))
        except Thrown:
            result["thrown"] = True
        return result


async def main():
    driver = Driver({"sync": Drossel, "async": AsyncDrossel}[sys.argv[1]])
    while line := await asyncio.to_thread(sys.stdin.readline):
        result = await driver.execute(json.loads(line))
        errors = len(driver.errors)
        del driver.errors[:errors]  # before the reply, after which a server thread may add more
        print(json.dumps({**result, "errors": errors}), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
