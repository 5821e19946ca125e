"""Serves the app of TestRouteTable in test/e2e, which describes it.

Usage: routes.py FRAMEWORK URL
"""

import asyncio
import sys
from collections.abc import Callable
from typing import Any

from apps import serve_asgi, serve_wsgi

from drossel import AsyncDrossel, Drossel, asgi, wsgi

PREFIXES = "/shop", "/blog"
urlpatterns: list[Any] = []  # of Django


def header(name: str) -> Callable[[Any], str]:
    return lambda request: request.headers.get(name)


def attributes(read: Callable[[str], Callable[[Any], str]], name: str) -> Callable[[Any], dict[str, str]]:
    return lambda request: {"user": read("X-User")(request), "test": read(name)(request)}


def limits(limit: Callable[..., Any], drossel: object) -> tuple[Any, Any]:
    return limit(drossel, attributes=attributes(header, "X-Inner")), limit(drossel, rate="1/d", key=header("X-Rate"))


def serve_fastapi(url: str) -> int:
    from fastapi import APIRouter, Depends, FastAPI

    from drossel.fastapi import limit

    drossel = AsyncDrossel(url, timeout=30, fail_closed=True)

    def add(router: Any, *patterns: str) -> Any:
        for pattern in patterns:
            router.get(pattern, dependencies=[Depends(each) for each in limits(limit, drossel)])(lambda: "")
        return router

    app = add(FastAPI(), "/login", "/users/{id}", "/files/{path:path}")
    app.mount("/orgs/{org}", add(FastAPI(), "/repos"))
    items = add(APIRouter(prefix="/items"), "/{id}")
    for prefix in PREFIXES:
        app.include_router(items, prefix=prefix)
        app.mount(f"{prefix}-app", add(FastAPI(), "/search"))
    return serve_asgi(asgi.Limit(app, drossel, attributes=attributes(asgi.header, "X-Outer")))


def serve_flask(url: str) -> int:
    from flask import Blueprint, Flask
    from werkzeug.middleware.dispatcher import DispatcherMiddleware

    from drossel.flask import limit

    drossel = Drossel(url, timeout=30, fail_closed=True)
    policies, rate = limits(limit, drossel)

    def add(router: Any, *patterns: str) -> Any:
        for pattern in patterns:
            router.add_url_rule(pattern, pattern, policies(rate(lambda **_: "")))
        return router

    app = add(Flask(__name__), "/login", "/users/<id>", "/files/<path:path>")
    app.register_blueprint(add(Blueprint("orgs", __name__), "/repos"), url_prefix="/orgs/<org>")
    for prefix in PREFIXES:
        app.register_blueprint(add(Blueprint(prefix, __name__), "/items/<id>"), url_prefix=prefix)
    site = DispatcherMiddleware(app, {f"{prefix}-app": add(Flask(__name__), "/search") for prefix in PREFIXES})
    return serve_wsgi(wsgi.Limit(site, drossel, attributes=attributes(wsgi.header, "X-Outer")))


def serve_django(url: str) -> int:
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import include, path

    from drossel.django import limit

    drossel = Drossel(url, timeout=30, fail_closed=True)
    policies, rate = limits(limit, drossel)

    def routes(*patterns: str, name: str | None = None) -> list[Any]:
        return [path(pattern, policies(rate(lambda _, **__: HttpResponse())), name=name) for pattern in patterns]

    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"])
    urlpatterns.extend(routes("login", "users/<id>", "files/<path:path>"))
    urlpatterns.append(path("orgs/<org>/", include(routes("repos"))))
    for name in "shop", "blog":
        urlpatterns.append(path(f"{name}/", include(routes("items/<id>", name="item"))))
        urlpatterns.append(path(f"{name}-app/", include((routes("search", name="search"), name))))
    return serve_wsgi(wsgi.Limit(get_wsgi_application(), drossel, attributes=attributes(wsgi.header, "X-Outer")))


async def main(framework: str, url: str) -> None:
    port = {"FastAPI": serve_fastapi, "Flask": serve_flask, "Django": serve_django}[framework](url)
    print(f"http://127.0.0.1:{port}", flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
