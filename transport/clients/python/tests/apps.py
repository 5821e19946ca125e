"""The app of the shared cases, in each framework and on a real server."""

import asyncio
import http.client
import socket
import threading
from urllib.parse import urlsplit

from drossel import asgi, wsgi

urlpatterns = []  # of Django
tasks = []


def pass_gate(url):
    if url:
        connection = http.client.HTTPConnection(urlsplit(url).netloc)
        connection.request("GET", "/")
        connection.getresponse().read()
        connection.close()


def handle(headers):
    """Returns the body, the status and the headers."""
    if headers.get("X-Throw"):
        raise RuntimeError("thrown by the app")
    pass_gate(headers.get("X-Gate"))
    stream_gate = headers.get("X-Stream-Gate")

    def body():
        yield b"o"
        pass_gate(stream_gate)
        yield b"k"

    to_set = [headers["X-Set"].split(": ")] if headers.get("X-Set") else []
    return body(), int(headers.get("X-Status", 200)), dict(to_set)


def options_of(header, key_header=None, attribute_headers=None, count=None, **same):
    if key_header:
        same["key"] = header(key_header)
    if attribute_headers:
        same["attributes"] = lambda request: {name: header(h)(request) for name, h in attribute_headers.items()}
    if count:
        same["count_if"] = lambda status: status in count
    return same


def request_header(name):
    return lambda request: request.headers.get(name, "")


def decorated(view, limit, drossel, layers):
    for options in reversed(layers):
        view = limit(drossel, **options_of(request_header, **options))(view)
    return view


def fastapi_app(drossel, layers):
    from fastapi import FastAPI, Request
    from fastapi.responses import StreamingResponse

    app = FastAPI()
    for options in reversed(layers):
        app.add_middleware(asgi.Limit, drossel=drossel, **options_of(asgi.header, **options))

    @app.api_route("/{path:path}", methods=["GET", "HEAD"])
    def index(request: Request):
        return StreamingResponse(*handle(request.headers))

    return app


def fastapi_dependency_app(drossel, layers):
    from fastapi import Depends, FastAPI, Request, Response
    from fastapi.responses import StreamingResponse

    from drossel.fastapi import limit

    app = FastAPI()
    limits = [Depends(limit(drossel, **options_of(request_header, **options))) for options in layers]

    @app.api_route("/{path:path}", methods=["GET", "HEAD"], dependencies=limits)
    @app.get("/a", dependencies=limits)
    def index(request: Request, response: Response):
        body, status, headers = handle(request.headers)
        response.headers.update(headers)
        return StreamingResponse(body, status, response.headers)  # FastAPI adds none to a route's own response

    return app


def flask_app(drossel, layers):
    from flask import Flask, Response, request

    app = Flask(__name__)
    for options in reversed(layers):
        app.wsgi_app = wsgi.Limit(app.wsgi_app, drossel, **options_of(wsgi.header, **options))

    @app.get("/")
    @app.get("/<path:path>")
    def index(path=""):
        return Response(*handle(request.headers))

    return app


def flask_decorator_app(drossel, layers):
    from flask import Flask, Response, request

    from drossel.flask import limit

    app = Flask(__name__)
    index = decorated(lambda path="": Response(*handle(request.headers)), limit, drossel, layers)
    for rule in ("/", "/a", "/<path:path>"):
        app.get(rule)(index)
    return app


def set_up_django():
    import django
    from django.conf import settings

    if not settings.configured:
        rest = {"UNAUTHENTICATED_USER": None, "DEFAULT_AUTHENTICATION_CLASSES": []}
        settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", REST_FRAMEWORK=rest)
        django.setup()


def route_django(drossel, layers):
    """Replaces the view of the one Django project that a process can have."""
    set_up_django()
    from django.http import StreamingHttpResponse
    from django.urls import re_path

    from drossel.django import limit

    def index(request):
        body, status, headers = handle(request.headers)
        return StreamingHttpResponse(body, status=status, headers=headers)

    urlpatterns[:] = [re_path("", decorated(index, limit, drossel, layers))]


def route_rest_framework(drossel, layers, is_async):
    """Is `route_django` with throttles."""
    set_up_django()
    from django.http import StreamingHttpResponse
    from django.urls import re_path
    from rest_framework.renderers import BaseRenderer
    from rest_framework.response import Response
    from rest_framework.views import APIView

    from drossel.rest_framework import throttle

    async def in_threads(chunks):
        while chunk := await asyncio.to_thread(next, chunks, None):
            yield chunk

    class Text(BaseRenderer):
        media_type = "text/plain"

        def render(self, data, *_):
            return data

    class Index(APIView):
        renderer_classes = (Text,)
        throttle_classes = tuple(throttle(drossel, **options_of(request_header, **options)) for options in layers)

        def get(self, request):
            body, status, headers = handle(request.headers)
            if status != 200:
                return Response("ok", status)
            return StreamingHttpResponse(in_threads(body) if is_async else body, headers=headers)

    urlpatterns[:] = [re_path("", Index.as_view())]


def serve_wsgi(app):
    from werkzeug.serving import make_server

    server = make_server("127.0.0.1", 0, app, threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.port


def serve_asgi(app):
    import uvicorn

    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(app, log_level="warning", lifespan="auto"))
    tasks.append(asyncio.create_task(server.serve([listener])))
    return listener.getsockname()[1]


async def serve(drossel, framework, layers):
    match framework:
        case "fastapi":
            port = serve_asgi(fastapi_app(drossel, layers))
        case "fastapi dependency":
            port = serve_asgi(fastapi_dependency_app(drossel, layers))
        case "flask":
            port = serve_wsgi(flask_app(drossel, layers))
        case "flask decorator":
            port = serve_wsgi(flask_decorator_app(drossel, layers))
        case "django":
            from django.core.handlers.wsgi import WSGIHandler

            route_django(drossel, layers)
            port = serve_wsgi(WSGIHandler())
        case "rest_framework":
            from django.core.handlers.wsgi import WSGIHandler

            route_rest_framework(drossel, layers, is_async=False)
            port = serve_wsgi(WSGIHandler())
        case "rest_framework on ASGI":
            from django.core.handlers.asgi import ASGIHandler

            route_rest_framework(drossel, layers, is_async=True)
            port = serve_asgi(ASGIHandler())
    return f"http://127.0.0.1:{port}"
