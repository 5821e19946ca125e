import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

/** Stops `server` when the test ends, and returns its URL. */
export function urlOf(t, server) {
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/**
 * Starts a mock of a node. `answer(call, response)` returns the JSON to send, or undefined to send
 * nothing. `next(path)` resolves with the next call to that path.
 */
export async function mockNode(t, answer, address = { host: "127.0.0.1", port: 0 }) {
  const node = { calls: [], connections: 0, next: async (path) => (await once(server, path))[0] };
  const server = createServer(async (request, response) => {
    const call = { path: request.url, ...JSON.parse((await text(request)) || "{}") };
    node.calls.push(call);
    server.emit(call.path, call);
    const result = await answer(call, response);
    if (result) {
      response.end(JSON.stringify(result));
    }
  });
  await once(server.on("connection", () => node.connections++).listen(address), "listening");
  return Object.assign(node, { url: urlOf(t, server) });
}

export function failure(response, status, error) {
  response.statusCode = status;
  return { error };
}

/** Returns an `answer` that decides single checks, and those in a batch, with `decide`. */
export function batched(decide) {
  return (call) => (call.checks ? { results: call.checks.map((check) => ({ decision: decide(check) })) } : decide(call));
}
