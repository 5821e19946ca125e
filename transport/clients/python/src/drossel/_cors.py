"""Applies the CORS rules of an app inside the middleware. Without them, a browser hides a denial from its script."""

import copy
import sys
from contextlib import suppress
from typing import Any

_MAX_DEPTH = 32


def find(app: Any, module: str, name: str) -> Any:
    """Returns the instance of a class in a chain of middlewares, or None. It imports nothing."""
    kind = getattr(sys.modules.get(module), name, ())
    for _ in range(_MAX_DEPTH):
        app = getattr(app, "__self__", app)  # of Flask's method wsgi_app
        if app is None or isinstance(app, kind):
            return app
        app = getattr(app, "app", None)
    return None


def starlette_around(cors: Any, app: Any) -> Any:
    """Returns Starlette's CORSMiddleware with the same rules around another app."""
    cors = copy.copy(cors)
    cors.app = app
    return cors


def flask_headers(app: Any, environ: dict[str, Any]) -> list[tuple[str, str]]:
    """Returns the CORS headers that a Flask app adds in its `after_request` functions, as Flask-CORS does."""
    response = app.response_class(status=429)
    # A function may fail because it relies on `before_request`, which has not run.
    with suppress(Exception), app.request_context(dict(environ)) as context:
        for blueprint in [*context.request.blueprints, None]:
            for function in reversed(app.after_request_funcs.get(blueprint, [])):
                with suppress(Exception):
                    response = app.ensure_sync(function)(response)
    return [(name, value) for name, value in response.headers if name.lower().startswith(("access-control-", "vary"))]


def flask_answers_options(app: Any, environ: dict[str, Any]) -> bool:
    """Reports whether Flask or Flask-CORS answers an OPTIONS request without running a view."""
    with suppress(Exception):  # no route matches
        rule, _ = app.create_url_adapter(app.request_class(dict(environ))).match(return_rule=True)
        by_decorator = "OPTIONS" in getattr(app.view_functions[rule.endpoint], "required_methods", ())
        return by_decorator or bool(rule.provide_automatic_options)
    return False
