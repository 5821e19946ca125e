// The transport for Node.js. It needs less CPU than fetch, and knows whether a request was sent.

import dns from "node:dns";
import { closeSync, openSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { isIP, type LookupFunction } from "node:net";
import { devNull } from "node:os";
import { setImmediate } from "node:timers";
import { createSecureContext } from "node:tls";
import { urlToHttpOptions } from "node:url";

import type { Connect, Exchange, Reply, TlsOptions } from "./transport.js";

// A node closes idle connections after 2 minutes, and load balancers often after 1. A request that
// raced with that could not be repeated.
const IDLE_TIMEOUT_MS = 50_000;
const MAX_IDLE = 64;

// A stopping node closes connections that have been unused for 500 ms. A busy process may write to one
// before it notices.
const DRAINED_AFTER_MS = 400;
const lastUsed = new WeakMap<object, number>();

/** Runs a function after the I/O callbacks of this turn of the event loop. */
export const afterTurn: ((run: () => void) => void) | undefined = setImmediate;

/** Returns the addresses of a URL's host, or none if the lookup fails. */
export function addressesOf(base: string): Promise<string[]> {
  const { hostname } = urlToHttpOptions(new URL(base));
  return new Promise((resolve) => {
    dns.lookup(hostname ?? "", { all: true, hints: dns.ADDRCONFIG }, (error, found) => {
      resolve(error ? [] : found.map(({ address }) => address));
    });
  });
}

export function connector(base: string, common: Record<string, string>, tls?: TlsOptions): Connect {
  const url = new URL(base);
  const secure = url.protocol === "https:";
  const { Agent, request } = secure ? https : http;
  const secureContext = secure ? createSecureContext(tls) : undefined; // or each connection would parse the certificates
  const { hostname, port } = urlToHttpOptions(url);
  const prefix = url.pathname.replace(/\/$/, "");
  return (address) => {
    const lookup = address ? resolveTo(address) : undefined;
    const agent = new Agent({ keepAlive: true, timeout: IDLE_TIMEOUT_MS, maxFreeSockets: MAX_IDLE, secureContext, lookup });
    return {
      send({ method, path, body, prefer, decides }) {
        const headers = prefer ? { ...common, Prefer: prefer } : common;
        const outgoing = request({ agent, hostname, port, method, path: prefix + path, headers });
        const sent = exchange(outgoing, secure, body, decides);
        outgoing.once("error", () => {
          if (outgoing.reusedSocket) { // whatever has dropped it has probably dropped the older ones too
            Object.values(agent.freeSockets).flat().forEach((socket) => socket?.destroy());
          }
        });
        return sent;
      },
      close: () => agent.destroy(),
    };
  };
}

/** Pins the address. The Host header and the certificate still use the name. */
function resolveTo(address: string): LookupFunction {
  const family = isIP(address);
  return (_, { all }, done) => setImmediate(() => done(null, all ? [{ address, family }] : address, family));
}

function exchange(outgoing: http.ClientRequest, secure: boolean, body?: string, decides?: boolean): Exchange {
  let maybeSent = outgoing.reusedSocket;
  let stale = false;
  if (!maybeSent) {
    outgoing.once("socket", (socket) => {
      maybeSent = !socket.connecting && !socket.destroyed;
      socket.once(secure ? "secureConnect" : "connect", () => (maybeSent = true));
    });
  }
  const reply = new Promise<Reply>((resolve, reject) => {
    outgoing.on("error", (error) => reject(causeOf(error))).on("response", (incoming) => {
      let text = "";
      incoming.setEncoding("utf8").on("error", reject);
      incoming.on("data", (chunk: string) => (text += chunk));
      incoming.on("end", () => resolve({ status: incoming.statusCode ?? 0, text }));
    });
  });
  if (!outgoing.reusedSocket && !secure) {
    // A listener that closes resets the connections that it has not accepted. A node that dies after
    // reading the request causes an end of file instead, which has no syscall.
    outgoing.once("error", ({ code, syscall }: NodeJS.ErrnoException) => {
      const wasReset = syscall !== undefined && (code === "ECONNRESET" || code === "EPIPE");
      maybeSent &&= !(wasReset && outgoing.socket?.bytesRead === 0);
    });
  }
  outgoing.once("socket", (socket) => {
    const { bytesRead } = socket;
    const previous = lastUsed.get(socket) ?? Infinity;
    let writtenAt: number | undefined;
    lastUsed.set(socket, performance.now());
    outgoing.once("finish", () => (writtenAt = performance.now()));
    outgoing.once("error", ({ code }: NodeJS.ErrnoException) => {
      const wasClosed = (code === "ECONNRESET" || code === "EPIPE") && socket.bytesRead === bytesRead;
      const wasIdle = (writtenAt ?? performance.now()) - previous >= DRAINED_AFTER_MS;
      stale = wasClosed && wasIdle;
      maybeSent &&= !(decides && stale);
    });
  });
  outgoing.end(body);
  return { reply, abort: (reason) => outgoing.destroy(reason), maybeSent: () => maybeSent, wasStale: () => stale };
}

/** Without a free file descriptor, getaddrinfo reports that the name does not exist, which looks like an outage. */
function causeOf(error: NodeJS.ErrnoException): unknown {
  if (error.syscall === "getaddrinfo") {
    try {
      closeSync(openSync(devNull, "r"));
    } catch (cause) {
      return cause;
    }
  }
  return error;
}
