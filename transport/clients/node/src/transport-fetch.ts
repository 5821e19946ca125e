// The transport for runtimes without node:http, such as the edge runtime of Next.js.

import type { TlsOptions, Transport } from "./transport.js";

const CONNECT_ERRORS = ["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN", "UND_ERR_CONNECT_TIMEOUT"];

/** Checks are not batched, because edge runtimes may not share I/O between requests. */
export const afterTurn: ((run: () => void) => void) | undefined = undefined;

export function connect(base: string, headers: Record<string, string>, tls?: TlsOptions): Transport {
  if (tls) {
    throw new TypeError("drossel: the option tls needs Node.js; configure certificates in your runtime instead");
  }
  return {
    send(path, body) {
      const controller = new AbortController();
      const method = body === undefined ? "GET" : "POST";
      let maybeSent = true;
      const reply = fetch(base + path, { method, headers, body, redirect: "manual", signal: controller.signal }).then(
        async (response) => ({ status: response.status, text: await response.text() }),
        (error?: { cause?: { code?: string } }) => {
          maybeSent = !CONNECT_ERRORS.includes(error?.cause?.code ?? "");
          throw error;
        },
      );
      return { reply, abort: (reason) => controller.abort(reason), maybeSent: () => maybeSent };
    },
    close() {},
  };
}
