"""The blocking client."""

import atexit
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Self, Unpack

from ._cluster import Cluster
from ._core import DEFAULT_MAX_PENDING, DEFAULT_URL, Core, check_local
from ._decision import Decision
from ._hold import Hold, outcome
from ._request import Amounts, CheckOptions, PauseOptions, RefundOptions, ReserveOptions, ResetOptions, encode
from ._runtime import Threads, run
from ._waiters import WaitOptions


@dataclass(frozen=True, kw_only=True)
class Reservation(Decision):
    """A decision that holds tokens or a concurrency slot. If it is denied or has ended, its methods send nothing."""

    _hold: Hold = field(repr=False)

    @property
    def costs(self) -> Amounts:
        """The reserved amounts."""
        return self._hold.costs

    @property
    def lost(self) -> threading.Event:
        """Set if the reservation has expired or lost its slot. The work should then end."""
        lost: threading.Event = self._hold.lost
        return lost

    def extend(self, totals: Amounts | None = None, /, **units: int) -> Decision:
        """Raises the reserved amounts to these totals. After a denial, end the work with what it has."""
        return run(self._hold.extend({**(totals or {}), **units}))

    def settle(
        self,
        used: Amounts | None = None,
        /,
        *,
        failed: bool = False,
        abandoned: bool = False,
        estimated: bool = False,
        served: Mapping[str, str | int] | None = None,
        **units: int,
    ) -> None:
        """Charges the actual usage, such as `output_tokens=97`, and returns the rest.

        A missing unit is charged as reserved. `failed` and `abandoned` inform a policy with `protect`,
        `estimated` marks the usage event, and `served` selects the price.
        """
        used = {**(used or {}), **units}
        run(self._hold.settle(used, served, failed=failed, abandoned=abandoned, estimated=estimated))

    def cancel(self, *, failed: bool = False, abandoned: bool = False) -> None:
        """Returns everything, because the work was never done."""
        run(self._hold.cancel(failed=failed, abandoned=abandoned))


_open_blocks: set[Hold] = set()


@atexit.register
def _end_open_blocks() -> None:
    """Ends the blocks of suspended generators and daemon threads, while the interpreter is still intact."""
    for hold in _open_blocks.copy():
        run(hold.release({}, abandoned=True))


class Drossel:
    """A client of a Drossel cluster. Create one, and share it between threads. It also works after a fork.

    A denial is a value. If no node answers, the client fails open, or closed with `fail_closed`.
    Mistakes such as an unknown policy or a wrong token raise a `DrosselError`.
    Where `policy` is None, all policies that match the attributes apply.

    Args:
        urls: The HTTP addresses of some or all nodes.
        local: Use no daemons, and count rates and quotas in code in this process alone. Policies need `urls`.
        token: An access token with the role `check`.
        timeout: Seconds for one attempt, excluding time in a queue. Default: 0.5, and more while this
            process or the node is busy.
        fail_closed: Deny requests that no node decides, and those of a rate in code whose count the node
            cannot reach. Either way they are `degraded`.
        fail_local: Count limits in code in this process while no node decides. Policies still fail open or closed.
        on_error: Receives the errors that are not raised, also a middleware's, on any thread. By
            default the 1st, 2nd, 4th and so on go to the logger `drossel`.
        tls: The CA bundle and client certificate for `https`. Default: the system's CA bundle.
        max_pending: How many calls may wait for a decision. Further ones are denied.
    """

    def __init__(
        self,
        urls: str | Sequence[str] = DEFAULT_URL,
        *,
        local: bool = False,
        token: str | None = None,
        timeout: float | None = None,
        fail_closed: bool = False,
        fail_local: bool = False,
        on_error: Callable[[Exception], object] | None = None,
        tls: ssl.SSLContext | None = None,
        max_pending: int = DEFAULT_MAX_PENDING,
    ) -> None:
        check_local(local, urls)
        cluster = Cluster(Threads(), urls, token, timeout, tls)
        self._core = Core(cluster, max_pending, fail_closed, on_error, local=local, fail_local=fail_local)

    def check(self, policy: str | None, **options: Unpack[CheckOptions]) -> Decision:
        """Decides a request, and consumes its cost if it is allowed."""
        return run(self._core.check(encode(policy, options, CheckOptions)))

    def wait(self, policy: str | None, **options: Unpack[WaitOptions]) -> Decision:
        """Like `check`, but waits for `rate` and `quota`, or in the policy's queue and for its pacer, and no more."""
        return run(self._core.wait(policy, options))

    def refund(self, policy: str | None, **options: Unpack[RefundOptions]) -> None:
        """Returns the cost of an allowed check. If no node answers, the refund is lost and `on_error` is called."""
        run(self._core.refund(policy, options))

    def pause(self, policy: str, duration: float, **options: Unpack[PauseOptions]) -> None:
        """Has all nodes deny a key for some seconds, at most 3,600. It raises if no node answers."""
        run(self._core.pause(policy, duration, options))

    def reset(self, policy: str, **options: Unpack[ResetOptions]) -> None:
        """Resets the counts of a key. It raises if no node answers."""
        run(self._core.reset(policy, options))

    @contextmanager
    def reserve(self, policy: str | None, **options: Unpack[ReserveOptions]) -> Iterator[Reservation]:
        """Reserves tokens or a concurrency slot during a `with` block.

        The block also runs after a denial, so look at `allowed` first. If it neither settles nor
        cancels, the reserved amounts are charged, and if it raises, the call counts as failed.
        """
        hold = run(self._core.reserve(encode(policy, options, ReserveOptions, begin=True)))
        _open_blocks.add(hold)
        try:
            yield Reservation(**vars(hold.decision), _hold=hold)
        except BaseException as error:
            run(hold.release({}, **outcome(error)))
            raise
        else:
            run(hold.release({}))
        finally:
            _open_blocks.discard(hold)

    def close(self) -> None:
        """Waits for settlements in progress, and closes the idle connections."""
        run(self._core.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
