"""A mock node, for what real daemons cannot be made to do."""

import asyncio
import json
import shutil
import socket
import ssl
import subprocess
import threading
from collections import defaultdict
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from drossel import AsyncDrossel, Drossel, _cluster, _core, _dispatch, _nodes, _stream, _streams
from drossel.testing import fake

PATIENCE = 30  # seconds after which a test gives up

ALLOWED = {"allowed": True, "http": {"headers": {}}}
RESERVED = {**ALLOWED, "id": "r1", "life": "30s"}
STALL = "stall"  # an answer that never comes
DROP = "drop"  # the connection is closed instead of an answer
LEAN = "Drossel-Lines: lean"


class Node(ThreadingHTTPServer):
    """`answers` has a body, a (status, body), raw bytes, STALL, DROP or a function of the request, by path.

    With `offer`, the header of its upgrades, it has streams. `lines` has the fields of their checks.
    """

    request_queue_size = 256

    def __init__(self, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.answers = {"/v1/reserve": RESERVED, "/v1/check_batch": self.answer_batch}
        self.calls = []
        self.offer = None
        self.lines = []
        self.upgrades = 0
        self.peers = set()
        self.seen = defaultdict(threading.Event)  # by path, and "hangup" for a stalled call that was aborted
        for name in ("hangup", "/v1/check", "/v1/begin", "/v1/settle"):
            self.seen[name].clear()  # creates it before threads race to
        threading.Thread(target=self.serve_forever, args=(0.005,), daemon=True).start()

    def answer(self, path, body):
        answer = self.answers.get(path, ALLOWED)
        return answer(body) if callable(answer) else answer

    def answer_batch(self, body):
        answers = [self.answer("/v1/check", check) for check in body["checks"]]
        if STALL in answers:
            return STALL
        return {"results": [answer[1] if isinstance(answer, tuple) else {"decision": answer} for answer in answers]}

    def sent(self, path):
        return [body for to, body in self.calls if to == path]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        node = self.server
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        node.calls.append((self.path, body))
        node.peers.add(self.client_address)
        node.seen[self.path].set()
        answer = node.answer(self.path, body)
        if answer == STALL:
            with suppress(OSError):
                self.rfile.read()
            node.seen["hangup"].set()
        if isinstance(answer, bytes):
            self.wfile.write(answer)
        if answer in (STALL, DROP) or isinstance(answer, bytes):
            self.close_connection = True
            return
        status, answer = answer if isinstance(answer, tuple) else (200, answer)
        if node.offer:
            answer = {**answer, "stream": True}
        text = (answer if isinstance(answer, str) else json.dumps(answer)).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self):
        if self.path != "/v1/stream":
            self.do_POST()
            return
        self.server.upgrades += 1
        self.close_connection = True
        self.wfile.write(f"HTTP/1.1 101 Switching Protocols\r\n{self.server.offer}\r\n\r\n".encode())
        with suppress(OSError):
            for line in self.rfile:
                self.answer_line(line.decode().removesuffix("\n"))

    def answer_line(self, line):
        node = self.server
        assert line.startswith("+")
        number = int(line.partition("\t")[0])
        form, *fields = line[line.index("\t{") + 1 :].split("\t")
        body = {"key": next((field[1:] for field in fields if field.startswith("k")), None), **json.loads(form)}
        node.lines.append(fields)
        node.calls.append(("/v1/check", body))
        if (answer := node.answer("/v1/check", body)) != STALL:
            self.wfile.write(f"{line_of(number, answer)}\n".encode())

    def log_message(self, *_):
        pass


def line_of(number, answer):
    status, answer = answer if isinstance(answer, tuple) else (200, answer)
    if not answer.get("allowed") or answer.get("degraded") or "http" in answer:
        return f"{number}\t{status}\t{json.dumps(answer)}"
    times = [int(float(answer[name][:-1]) * 1e9) for name in ("reset_after", "window")]
    texts = [answer[name] for name in ("policy", "limit_name", "unit", "decided_by", "node")]
    return "\t".join(map(str, [f"+{number}", answer["limit"], answer["remaining"], *times, *texts, "", "", ""]))


def open_stream(client, node):
    """Makes checks of the key "warm" until one is a line."""
    before = len(node.lines)
    while len(node.lines) == before:
        client.check("api", key="warm")


def error(status, code, **fields):
    return status, {"error": {"code": code, "message": code, **fields}}


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=1.0, monotonic=lambda: clock.now)
    for module in (_cluster, _core, _dispatch, _nodes, _stream, _streams):
        monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture
def new_node():
    nodes = []

    def new(**options):
        nodes.append(Node(**options))
        return nodes[-1]

    yield new
    for node in nodes:
        node.shutdown()
        node.server_close()


@pytest.fixture
def node(new_node):
    return new_node()


@pytest.fixture
def refusing_url():
    with socket.socket() as bound:  # it does not listen, and keeps others from the port
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}"


@pytest.fixture
def certificate(tmp_path):
    """The file of a certificate for 127.0.0.1, and a server's context with it."""
    if not shutil.which("openssl"):
        pytest.skip("needs openssl")
    cert, key = tmp_path / "cert", tmp_path / "key"
    make = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=node"
    subprocess.run([*make.split(), "-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key], check=True)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(cert, key)
    return cert, server


class Blocking:
    """Gives an AsyncDrossel the calls of a Drossel."""

    def __init__(self, client, runner):
        self.client, self.runner = client, runner

    def __getattr__(self, name):
        return lambda *args, **options: self.runner.run(getattr(self.client, name)(*args, **options))


@pytest.fixture(params=["sync", "async"])
def new_client(request):
    """Runs a test with each client."""
    with asyncio.Runner() as runner:

        def new(urls, timeout=PATIENCE, **options):
            if request.param == "sync":
                return Drossel(urls, timeout=timeout, **options)
            return Blocking(AsyncDrossel(urls, timeout=timeout, **options), runner)

        yield new


@pytest.fixture
def faked(refusing_url):
    """Returns a client of the given class, and its double."""
    with ExitStack() as stack:

        def new(kind):
            client = kind(refusing_url)
            return client, stack.enter_context(fake(client))

        yield new
