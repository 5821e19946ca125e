"""The limit in code of one middleware."""

import hashlib
import inspect
import re
from pathlib import Path
from types import FrameType

from ._core import Core
from ._options import Options, check_rate
from ._rate import parse_quota
from ._request import Json, present
from ._windows import classes_of, parse_rate_and_quota


class RouteRate:
    def __init__(self, core: Core, options: Options) -> None:
        rate, quota = options.get("rate"), options.get("quota")
        self._core = core
        self._burst = options.get("burst")
        # A quota has no default name, because a change of the code could lose its counts.
        self.label = None if quota else "dynamic" if callable(rate) else rate
        self.program = _program_tag() if self.label and not core.is_local else ""  # ends the default name
        what = f"the rate {self.label}" if self.label else "a quota"
        self._place = _place(f"the middleware with {what}") if rate or quota else ""
        given = present({"rate": rate, "burst": self._burst, "quota": quota})
        self.functions = {name: value for name, value in given.items() if callable(value)}
        # An invalid fixed rate or quota is still sent, so that its requests fail.
        self.fixed = {name: value for name, value in given.items() if not callable(value)}
        for name in ("rate", "quota"):
            if name in self.fixed:
                self.is_valid(name, self.fixed[name])

    def is_valid(self, option: str, text: object) -> bool:
        """Passes the error of an invalid rate or quota to `on_error`."""
        try:
            if option == "rate":
                check_rate(text, self._burst, f"the rate of {self._place}")
            else:
                parse_quota(text, f"the quota of {self._place}")
        except ValueError as error:
            advice = "; to exempt a request, use the option skip"
            self._core.report(error if text else ValueError(f"{error}{advice}"))
            return False
        return True


def rates_collide(a: Json, b: Json) -> bool:
    """Reports whether two different limits in code share a bucket if they have the same name and key."""
    first, second = ((limit.get("rate"), limit.get("quota")) for limit in (a, b))
    try:
        return first != second and bool(
            classes_of(parse_rate_and_quota(*first)) & classes_of(parse_rate_and_quota(*second))
        )
    except ValueError:
        return False  # an invalid limit has been reported already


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
