// The transport for Node.js. It needs less CPU than fetch, and knows whether a request was sent.

import http from "node:http";
import https from "node:https";
import { setImmediate } from "node:timers";
import { urlToHttpOptions } from "node:url";

import type { Reply, TlsOptions, Transport } from "./transport.js";

// A node closes idle connections after 2 minutes, and load balancers often after 1. A request that
// raced with that could not be repeated.
const IDLE_TIMEOUT_MS = 50_000;

/** Runs a function after the I/O callbacks of this turn of the event loop. */
export const afterTurn: ((run: () => void) => void) | undefined = setImmediate;

export function connect(base: string, headers: Record<string, string>, tls?: TlsOptions): Transport {
  const url = new URL(base);
  const secure = url.protocol === "https:";
  const { Agent, request } = secure ? https : http;
  const agent = new Agent({ keepAlive: true, timeout: IDLE_TIMEOUT_MS, ...tls });
  const { hostname, port } = urlToHttpOptions(url);
  const prefix = url.pathname.replace(/\/$/, "");
  return {
    send(path, body) {
      const method = body === undefined ? "GET" : "POST";
      const outgoing = request({ agent, hostname, port, method, path: prefix + path, headers });
      let connected = outgoing.reusedSocket;
      if (!connected) {
        outgoing.once("socket", (socket) => {
          connected = !socket.connecting;
          socket.once(secure ? "secureConnect" : "connect", () => (connected = true));
        });
      }
      const reply = new Promise<Reply>((resolve, reject) => {
        outgoing.on("error", reject).on("response", (incoming) => {
          let text = "";
          incoming.setEncoding("utf8").on("error", reject);
          incoming.on("data", (chunk: string) => (text += chunk));
          incoming.on("end", () => resolve({ status: incoming.statusCode ?? 0, text }));
        });
      });
      outgoing.end(body);
      return { reply, abort: (reason) => outgoing.destroy(reason), maybeSent: () => connected };
    },
    close: () => agent.destroy(),
  };
}
