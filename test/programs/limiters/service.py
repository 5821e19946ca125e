"""A service that limits requests with Python's limits. main.go describes what it answers."""

import http.server
import sys

import limits

STORAGES = {
    "redis-py": limits.storage.storage_from_string(f"redis://{sys.argv[1]}"),
    # With dynamic startup nodes redis-py 4.3 never recovers from the loss of the first node of a cluster, even of a real Redis.
    "redis-py-cluster": limits.storage.storage_from_string(f"redis+cluster://{sys.argv[1]}", dynamic_startup_nodes=False),
}


def answer(library, client, limit, seconds, key, verb):
    limiter = limits.strategies.STRATEGIES[library.removeprefix("limits-")](STORAGES[client])
    item = limits.RateLimitItemPerSecond(int(limit), int(seconds))
    status = 200
    if verb == "hit" and not limiter.hit(item, key):
        status = 429
    elif verb == "reset":
        limiter.clear(item, key)
    elif verb == "reset-all":
        limiter.storage.reset()
    return status, limiter.get_window_stats(item, key)[1]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status, remaining = answer(*self.path.split("/")[1:])
            body = ""
        except Exception as error:
            status, remaining, body = 500, "", repr(error)
        self.send_response_only(status)
        self.send_header("X-RateLimit-Remaining", remaining)
        self.end_headers()
        self.wfile.write(body.encode())


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(f"127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
