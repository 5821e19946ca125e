// The HTTP/1.1 connections to one node, for transport-node.ts.

import { closeSync, openSync } from "node:fs";
import type { OnReadOpts, Socket } from "node:net";
import { devNull } from "node:os";

import { ReplyReader } from "./reply-reader.js";
import type { Exchange, Reply } from "./transport.js";

// Load balancers often close idle connections after a minute. A request that raced with that could not
// be repeated.
const IDLE_TIMEOUT_MS = 50_000;
const MAX_IDLE = 64;

/** A connection is closed this long before the timeout that a proxy announces in Keep-Alive. */
const KEEP_ALIVE_MARGIN_MS = 1000;

// A stopping node closes connections that have been unused for 500 ms. A busy process may write to one
// before it notices.
export const DRAINED_AFTER_MS = 400;

/** All connections share it, because each read is copied at once. */
export const readBuffer = Buffer.allocUnsafe(64 << 10);

export type Dial = (onread: OnReadOpts) => Socket;

export class Pool {
  readonly #dial: Dial;
  readonly #secure: boolean;
  readonly #open = new Set<Link>();
  #idle: Link[] = [];

  constructor(dial: Dial, secure: boolean) {
    this.#dial = dial;
    this.#secure = secure;
  }

  /** Sends a request on the connection that was used last, or on a new one. */
  send(request: string, decides?: boolean): Exchange {
    const link = this.#idle.pop() ?? new Link(this, this.#dial, this.#secure);
    this.#open.add(link);
    return link.exchange(request, decides);
  }

  /** Keeps a connection for a later request, and reports whether there was room. */
  keep(link: Link): boolean {
    return this.#idle.length < MAX_IDLE && this.#idle.push(link) > 0;
  }

  forget(link: Link): void {
    if (this.#open.delete(link)) {
      this.#idle = this.#idle.filter((other) => other !== link);
    }
  }

  retain(addresses: readonly string[]): void {
    this.#open.forEach((link) => link.retireUnlessAt(addresses));
  }

  closeIdle(): void {
    this.#idle.forEach((link) => link.close());
  }

  close(): void {
    this.#open.forEach((link) => link.close());
  }
}

/** A request in progress. */
interface Pending {
  reader: ReplyReader;
  hasRead: boolean;
  resolve(reply: Reply): void;
  reject(error: NodeJS.ErrnoException): void;
}

/** A connection, which carries one request at a time. */
class Link {
  readonly #pool: Pool;
  readonly #socket: Socket;
  readonly #secure: boolean;
  #isConnected = false;
  #isRetired = false;
  #usedAt?: number;
  #pending?: Pending;

  constructor(pool: Pool, dial: Dial, secure: boolean) {
    this.#pool = pool;
    this.#secure = secure;
    this.#socket = dial({ buffer: readBuffer, callback: (size) => this.#read(readBuffer.toString("latin1", 0, size)) })
      .setNoDelay()
      .setKeepAlive(true, 1000)
      .once(secure ? "secureConnect" : "connect", () => (this.#isConnected = true))
      .on("data", (bytes) => this.#read(bytes.toString("latin1"))) // in runtimes that ignore onread
      .on("timeout", () => this.#pending ?? this.close())
      .on("error", (error) => this.#fail(error))
      .on("end", () => {
        this.#finish(this.#pending?.reader.end());
        this.close();
      })
      .on("close", () => this.close());
  }

  exchange(request: string, decides?: boolean): Exchange {
    const now = performance.now();
    const idleMs = this.#usedAt === undefined ? undefined : now - this.#usedAt;
    this.#usedAt = now;
    let pending: Pending;
    let maybeSent = true;
    let isTransient = false;
    const reply = new Promise<Reply>((resolve, reject) => {
      const onError = (error: NodeJS.ErrnoException) => {
        const wasClosed = (error.code === "ECONNRESET" || error.code === "EPIPE") && !pending.hasRead;
        // A listener that closes resets the connections that it has not accepted. A node that dies after
        // reading the request causes an end of file instead, which has no syscall.
        const wasNotAccepted = wasClosed && idleMs === undefined && !this.#secure && error.syscall !== undefined;
        const stale = wasClosed && (idleMs ?? 0) >= DRAINED_AFTER_MS;
        maybeSent = this.#isConnected && !wasNotAccepted && !(decides && stale);
        // The lookup may have lacked a file descriptor that is free again, so that causeOf finds nothing wrong.
        isTransient = stale || error.code === "ENOTFOUND";
        if (idleMs !== undefined) { // whatever has dropped it has probably dropped the older ones too
          this.#pool.closeIdle();
        }
        reject(causeOf(error));
      };
      this.#pending = pending = { reader: new ReplyReader(), hasRead: false, resolve, reject: onError };
    });
    this.#socket.ref().write(request);
    return {
      reply,
      abort: (reason) => this.#pending === pending && this.#fail(reason),
      maybeSent: () => maybeSent,
      isTransient: () => isTransient,
    };
  }

  retireUnlessAt(addresses: readonly string[]): void {
    const address = this.#socket.remoteAddress; // undefined while it connects
    if (address === undefined || addresses.includes(address)) {
      return;
    }
    this.#isRetired = true;
    if (!this.#pending) {
      this.close();
    }
  }

  /** Closes the connection. A request in progress fails with the error that node:http has for that. */
  close(): void {
    const message = this.#pending?.reader.hasHead ? "aborted" : "socket hang up";
    this.#fail(Object.assign(new Error(message), { code: "ECONNRESET" }));
  }

  #fail(error: Error): void {
    const pending = this.#pending;
    this.#pending = undefined;
    this.#socket.destroy();
    this.#pool.forget(this);
    pending?.reject(error);
  }

  #read(bytes: string): boolean {
    if (!this.#pending) {
      this.close(); // such as a proxy's 408, which must not become the reply to the next request
      return true;
    }
    this.#pending.hasRead = true;
    try {
      this.#finish(this.#pending.reader.feed(bytes));
    } catch (error) {
      this.#fail(error as Error);
    }
    return true;
  }

  #finish(reply?: Reply): void {
    const pending = this.#pending;
    if (!reply || !pending) {
      return;
    }
    this.#pending = undefined;
    const timeoutMs = Math.min(pending.reader.keepAliveMs - KEEP_ALIVE_MARGIN_MS, IDLE_TIMEOUT_MS);
    // A node rejects an oversized request before it has read all of it.
    if (timeoutMs > 0 && !this.#isRetired && this.#socket.writableLength === 0 && this.#pool.keep(this)) {
      if (this.#socket.unref().timeout !== timeoutMs) {
        this.#socket.setTimeout(timeoutMs);
      }
    } else {
      this.close();
    }
    pending.resolve(reply);
  }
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
