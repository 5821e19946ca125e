// Expands a URL into one node for each address of its host.

import { addressesOf, connector } from "#transport";

import { Health } from "./health.js";
import type { Connect, TlsOptions, Transport } from "./transport.js";

const REFRESH_MS = 5000;
const STALE_MS = 60_000;

export interface Node {
  /** Identifies the node in messages. */
  url: string;
  transport: Transport;
  /** When to try a failed node again, or 0 if it has not failed. */
  skipUntil: number;
  failedAt: number;
  answeredAt: number;
  /** When it last decided a check that another node had forwarded. */
  decidedAt: number;
  refusesStreamsUntil: number;
  health: Health;
  /** The liveness probe in progress, which all waiting calls share. */
  probe?: Promise<boolean>;
}

export class Endpoint {
  readonly #url: string;
  readonly #connect: Connect;
  readonly #byName: Node;
  #byAddress = new Map<string, Node>();
  #resolvedAt = -Infinity;
  #resolving = false;

  constructor(url: string, headers: Record<string, string>, tls?: TlsOptions) {
    this.#url = baseUrl(url);
    this.#connect = connector(this.#url, headers, tls);
    this.#byName = this.#node();
  }

  /** Returns the nodes, and refreshes them in the background. Without recent addresses, it connects by name. */
  nodes(now: number): Node[] {
    const age = now - this.#resolvedAt;
    if (age >= REFRESH_MS && !this.#resolving) {
      void this.#resolve();
    }
    const isStale = age >= STALE_MS && this.#byName.skipUntil === 0;
    return this.#byAddress.size < 2 || isStale ? [this.#byName] : [...this.#byAddress.values()];
  }

  close(): void {
    for (const node of [this.#byName, ...this.#byAddress.values()]) {
      node.transport.close();
    }
  }

  async #resolve(): Promise<void> {
    this.#resolving = true;
    const addresses = await addressesOf(this.#url);
    if (addresses.length > 0) {
      for (const node of [this.#byName, ...this.#byAddress.values()]) {
        node.transport.retain?.(addresses); // a busy connection would otherwise stay at a former address
      }
      this.#byAddress = new Map(addresses.map((address) => [address, this.#byAddress.get(address) ?? this.#node(address)]));
    }
    this.#resolvedAt = performance.now();
    this.#resolving = false;
  }

  #node(address?: string): Node {
    const url = address ? `${this.#url} (${address})` : this.#url;
    const transport = this.#connect(address);
    const times = { skipUntil: 0, failedAt: -Infinity, answeredAt: -Infinity, decidedAt: -Infinity, refusesStreamsUntil: 0 };
    return { url, transport, health: new Health(), ...times };
  }
}

function baseUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.username || url?.password) {
    throw new TypeError("drossel: a URL has credentials; use the option token instead");
  }
  if (!url || !/^https?:$/.test(url.protocol) || url.search || url.hash || text.includes(",")) {
    throw new TypeError(`drossel: urls has ${JSON.stringify(text)}, want one URL such as "http://127.0.0.1:7080"`);
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}
