"""Finds the pattern of a FastAPI route, with the prefixes of its routers and mounts."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from fastapi import routing

# Newer versions keep the routes of an included router as they are, and add its prefix only in this view.
_with_prefixes = getattr(routing, "iter_route_contexts", iter)


class Patterns:
    """Remembers under which patterns an app has the routes that were asked for."""

    def __init__(self) -> None:
        # By the IDs of the router and the route, which the values keep alive.
        self._known: dict[tuple[int, int], tuple[object, dict[str, re.Pattern[str]]]] = {}

    def find(self, scope: Mapping[str, Any], path: str) -> str:
        """Returns the pattern for a request. `path` is decoded, and lacks the server's root path."""
        router, route = scope.get("router"), scope["route"]
        key = id(router), id(route)
        if key not in self._known:
            self._known[key] = (router, route), {text: _paths(text) for text in _search(router, route)}
        _, patterns = self._known[key]
        default: str = next(iter(patterns), route.path)
        return next((text for text, paths in patterns.items() if paths.fullmatch(path)), default)


def _search(app: Any, wanted: object, outer: tuple[int, ...] = ()) -> Iterator[str]:
    while app is not None and not hasattr(app, "routes"):  # a middleware
        app = getattr(app, "app", None)
    if app is None or id(app) in outer:
        return
    for route in _with_prefixes(app.routes):
        original = getattr(route, "original_route", route)
        path = getattr(route, "path", None) or ""
        if original is wanted:
            yield path
        elif hasattr(original, "routes"):  # a mount or a host
            yield from (path + rest for rest in _search(original.app, wanted, (*outer, id(app))))


def _paths(pattern: str) -> re.Pattern[str]:
    def convert(part: str) -> str:
        if not part.startswith("{"):
            return re.escape(part)
        return ".*" if part.endswith(":path}") else "[^/]+"

    return re.compile("".join(map(convert, re.split(r"({[^}]*})", pattern))), re.DOTALL)
