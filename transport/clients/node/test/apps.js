// The app of the shared cases in each framework. See ../../README.md.

import { once } from "node:events";
import { Readable } from "node:stream";

import { serve } from "@hono/node-server";
import { getConnInfo } from "@hono/node-server/conninfo";
import { limit as limitExpress } from "drossel/express";
import { limit as limitFastify } from "drossel/fastify";
import { limit as limitFetch } from "drossel/fetch";
import { limit as limitHono } from "drossel/hono";
import express from "express";
import Fastify from "fastify";
import { Hono } from "hono";

async function pass(gate) {
  if (gate) {
    await (await fetch(gate)).text();
  }
}

/** Does what the request's headers ask for. */
async function handle(header) {
  if (header("x-throw")) {
    throw new Error("as requested");
  }
  await pass(header("x-gate"));
  async function* body() {
    yield Buffer.from("o");
    await pass(header("x-stream-gate"));
    yield Buffer.from("k");
  }
  const headers = header("x-set") ? [header("x-set").split(": ")] : [];
  return new Response(ReadableStream.from(body()), { status: Number(header("x-status") ?? 200), headers });
}

/** Is the app's handler in Express. */
export async function respond(request, response) {
  const { status, headers, body } = await handle((name) => request.get(name));
  response.status(status).set(Object.fromEntries(headers));
  for await (const chunk of body) {
    response.write(chunk);
  }
  response.end();
}

async function listening(server) {
  await once(server, "listening");
  return server;
}

/**
 * Each function starts a server with one middleware for each element of `options(header)`.
 * `header(request, name)` reads a header of the framework's request.
 */
export const apps = {
  express(drossel, options) {
    const app = express().set("env", "test"); // which logs no errors
    app.use(options((request, name) => request.get(name)).map((o) => limitExpress(drossel, o)));
    app.use((request, response, next) => void respond(request, response).catch(next)); // Express 4 ignores a rejection
    return listening(app.listen(0, "127.0.0.1"));
  },

  async fastify(drossel, options) {
    const app = Fastify();
    for (const o of options((request, name) => request.headers[name.toLowerCase()])) {
      app.addHook("onRequest", limitFastify(drossel, o));
    }
    app.get("/*", async (request, reply) => { // Fastify cannot answer HEAD with a Response
      const { status, headers, body } = await handle((name) => request.headers[name]);
      return reply.code(status).headers(Object.fromEntries(headers)).send(Readable.fromWeb(body));
    });
    await app.listen({ port: 0, host: "127.0.0.1" });
    return app.server;
  },

  hono(drossel, options) {
    const app = new Hono();
    for (const o of options((c, name) => c.req.header(name))) {
      app.use(limitHono(drossel, { ip: (c) => getConnInfo(c).remote.address, ...o }));
    }
    app.get("*", (c) => handle((name) => c.req.header(name)));
    app.onError((_, c) => c.text("Internal Server Error", 500));
    return listening(serve({ fetch: app.fetch, port: 0, hostname: "127.0.0.1" }));
  },

  fetch(drossel, options) {
    const layers = options((request, name) => request.headers.get(name))
      .map((o) => limitFetch(drossel, { ip: () => "127.0.0.1", ...o }));
    const run = (request, i) =>
      i < layers.length ? layers[i](request, () => run(request, i + 1)) : handle((name) => request.headers.get(name));
    return listening(serve({ fetch: (request) => run(request, 0), port: 0, hostname: "127.0.0.1" }));
  },
};
