"""What differs between the blocking and the asynchronous client.

All logic is written once, as coroutines that await only a Runtime. Those of `Threads` block instead
of suspending, so `run` completes them in one step, without an event loop.
"""

import asyncio
import os
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Hashable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any, Protocol, TypeAlias, TypeVar

T = TypeVar("T")

OnCancel: TypeAlias = Callable[[Awaitable[T]], None] | None


class Event(Protocol):
    def set(self) -> None: ...

    def is_set(self) -> bool: ...


class Runtime(Protocol):
    def owner(self) -> Hashable:
        """Identifies who may share connections: the process, or the event loop."""

    def is_gone(self, owner: Any) -> bool:
        """Reports whether an earlier result of `owner` will never be current again."""

    def event(self) -> Event: ...

    async def wait(self, event: Any, timeout: float | None) -> bool:
        """Waits for a result of `event`, and reports whether it is set."""

    async def sleep(self, seconds: float) -> None: ...

    def lock(self) -> Callable[[], AbstractAsyncContextManager[object]]: ...

    def spawn(self, work: Coroutine[Any, Any, None]) -> Callable[[], object]:
        """Starts `work` in the background. The result cancels it, if the runtime can."""

    async def shield(self, work: Coroutine[Any, Any, T], on_cancel: OnCancel[T] = None) -> T:
        """Awaits `work`. If the caller is cancelled, it continues, and is passed to `on_cancel`."""


def run(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never suspends."""
    try:
        work.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    work.close()
    raise TypeError("drossel: the blocking client cannot await; use AsyncDrossel")


class Threads:
    """The Runtime of the blocking client."""

    def owner(self) -> Hashable:
        return os.getpid()

    def is_gone(self, owner: int) -> bool:
        return owner != os.getpid()

    def event(self) -> Event:
        return threading.Event()

    async def wait(self, event: threading.Event, timeout: float | None) -> bool:
        return event.wait(timeout)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251

    def lock(self) -> Callable[[], AbstractAsyncContextManager[object]]:
        lock = threading.RLock()  # the garbage collector may close a generator on the thread that holds it

        @asynccontextmanager
        async def locked() -> AsyncIterator[None]:
            with lock:
                yield

        return locked

    def spawn(self, work: Coroutine[Any, Any, None]) -> Callable[[], object]:
        threading.Thread(target=run, args=(work,), name="drossel", daemon=True).start()
        return lambda: None

    async def shield(self, work: Coroutine[Any, Any, T], on_cancel: OnCancel[T] = None) -> T:
        return await work


class Tasks:
    """The Runtime of the asynchronous client."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[Any]] = set()  # a loop has only weak references

    def owner(self) -> Hashable:
        return os.getpid(), asyncio.get_running_loop()

    def is_gone(self, owner: tuple[int, asyncio.AbstractEventLoop]) -> bool:
        return owner[0] != os.getpid() or owner[1].is_closed()

    def event(self) -> Event:
        return asyncio.Event()

    async def wait(self, event: asyncio.Event, timeout: float | None) -> bool:
        try:
            async with asyncio.timeout(timeout):
                return await event.wait()
        except TimeoutError:
            return event.is_set()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def lock(self) -> Callable[[], AbstractAsyncContextManager[object]]:
        lock = asyncio.Lock()
        return lambda: lock

    def spawn(self, work: Coroutine[Any, Any, None]) -> Callable[[], object]:
        return self._start(work).cancel

    async def shield(self, work: Coroutine[Any, Any, T], on_cancel: OnCancel[T] = None) -> T:
        task = self._start(work)
        try:
            return await asyncio.shield(task)
        except asyncio.CancelledError:
            if on_cancel:
                on_cancel(task)
            raise

    def _start(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task
