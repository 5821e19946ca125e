"""The rate in code of one middleware."""

import hashlib
import inspect
import re
from pathlib import Path
from types import FrameType

from ._core import Core
from ._options import Options, check_rate
from ._request import InlineLimit
from ._windows import classes_of, parse_windows


class RouteRate:
    def __init__(self, core: Core, options: Options) -> None:
        rate = options.get("rate")
        self._core = core
        self._burst = options.get("burst")
        self.label = "dynamic" if callable(rate) else rate
        self.program = _program_tag() if self.label and not core.is_local else ""  # ends the default name
        self._place = _place(f"the middleware with the rate {self.label}") if self.label else ""
        # An invalid fixed rate is still sent, so that its requests fail.
        self.fixed = (self.limit_of(rate) or self._limit(rate)) if isinstance(rate, str) else None

    def limit_of(self, rate: str) -> InlineLimit | None:
        """Returns the limit for a rate. It reports an invalid one, and returns None."""
        try:
            check_rate(rate, self._burst, f"the rate of {self._place}")
        except ValueError as error:
            advice = "; to exempt a request, use the option skip"
            self._core.report(error if rate else ValueError(f"{error}{advice}"))
            return None
        return self._limit(rate)

    def _limit(self, rate: str) -> InlineLimit:
        return InlineLimit(rate=rate) if self._burst is None else InlineLimit(rate=rate, burst=self._burst)


def rates_collide(a: str, b: str) -> bool:
    """Reports whether two different rates share a bucket if they have the same name and key."""
    try:
        return a != b and bool(classes_of(parse_windows(a)) & classes_of(parse_windows(b)))
    except ValueError:
        return False  # an invalid rate has been reported already


def is_built_by_starlette() -> bool:
    """Reports whether the middleware that is being created was added with `add_middleware`."""
    frame = _caller()
    return frame is not None and frame.f_code.co_name == "build_middleware_stack"


def _place(middleware: str) -> str:
    """Describes where the application creates a limit, or returns `middleware` if that is unknown."""
    frame = _caller()
    if not frame or frame.f_globals.get("__package__") in ("starlette", "fastapi"):
        return middleware  # add_middleware has returned long before
    return f"the limit at {frame.f_code.co_filename}:{frame.f_lineno}"


def _program_tag() -> str:
    """Tells programs apart by their project's name, or else by their module. Clients see it, so it is a hash."""
    frame = _caller()
    if frame and frame.f_globals.get("__package__") in ("starlette", "fastapi"):
        frame = None  # add_middleware has returned long before
    file = Path(frame.f_code.co_filename if frame else "app").resolve()
    name = str(frame.f_globals.get("__name__", "")).partition(".")[0] if frame else ""
    name = file.stem if name in ("__main__", "__mp_main__") else name
    for project in (folder / "pyproject.toml" for folder in file.parents):
        if project.is_file() and (found := re.search(rb"(?m)^name *= *[\"'](.+?)[\"']", project.read_bytes())):
            name = found[1].decode(errors="replace")
            break
    return "@" + hashlib.sha256(name.encode()).hexdigest()[:8]


def _caller() -> FrameType | None:
    """Returns the innermost frame outside this package."""
    frame = inspect.currentframe()
    while frame and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    return frame
