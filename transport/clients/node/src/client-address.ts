// Finds the client's address for a middleware, and tells when it is in doubt.

import { parseAddress } from "./address.js";
import type { Incoming } from "./guard.js";
import { Proxies, type ProxyOptions } from "./proxies.js";
import { UNTRUSTED_PROXY, warnOnce } from "./warnings.js";

/** Stands for an address that may be a proxy's, or forged. A node refuses the limits that would use it. */
export const IN_DOUBT = "(in doubt)";

export const DOUBT_ADVICE = "the client's address is in doubt, because requests come through a proxy that is " +
  'not trusted, or the framework trusts everybody: add the option trustedNetworks: ["10.0.0.0/8"], with the networks of ' +
  'your proxies, or trustedNetworks: ["none"] if there is no proxy';

/** Selects the keys that may be addresses, because the framework is slow to find the client's. */
const ADDRESS_LIKE = /^[\da-f]*[.:][\da-f.:]+$/i;

// Loopback, private, link-local and shared (RFC 6598) addresses.
const INTERNAL = /^(::ffff:)?(10|127|169\.254|172\.(1[6-9]|2\d|3[01])|192\.168|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.|^(::1$|f[cd]\w\w:|fe80:)/i;

export class AddressFinder {
  readonly #client: object;
  readonly #proxies: Proxies;
  #trustsEverybody: boolean | undefined;

  /** Each warning is logged once for `client`. */
  constructor(client: object, options: ProxyOptions) {
    this.#client = client;
    this.#proxies = new Proxies(options);
  }

  /** Returns the client's address, IN_DOUBT or "". `option` is the result of the option ip, if that is set. */
  find(request: object, incoming: Incoming, option: string | undefined): string {
    const given = this.isAddress(option, incoming) ? undefined : option;
    const proxies = this.#proxies;
    const { header } = incoming;
    if (!proxies.trustsAny && !proxies.hasOnlyHeader) {
      return given ?? this.#ofFramework(request, incoming);
    }
    const peer = given ?? peerOf(incoming);
    const field = String(header(proxies.header) ?? "");
    if (proxies.hasOnlyHeader && peer && !INTERNAL.test(peer)) {
      return field ? IN_DOUBT : peer;
    }
    const ip = proxies.client(peer, field);
    if (!proxies.isNone && (INTERNAL.test(ip) || proxies.isSilentProxy(ip, field)) && forwardsOther(ip, header)) {
      warnOnce(this.#client, UNTRUSTED_PROXY);
    }
    return ip;
  }

  /** Reports whether `key` is the address of the client or the peer. */
  isAddress(key: unknown, incoming: Incoming): boolean {
    return typeof key === "string" && ADDRESS_LIKE.test(key) && (key === incoming.ip?.() || key === peerOf(incoming));
  }

  #ofFramework(request: object, incoming: Incoming): string {
    const ip = incoming.ip?.() ?? peerOf(incoming);
    const { header } = incoming;
    if (header("x-forwarded-for") && incoming.ip && (this.#trustsEverybody ??= trustsEverybody(request))) {
      return IN_DOUBT;
    }
    if (!INTERNAL.test(ip)) {
      return ip;
    }
    if (ip === peerOf(incoming)) {
      return forwardsOther(ip, header, true) ? IN_DOUBT : ip;
    }
    if (forwardsOther(ip, header)) { // the framework trusts some proxies
      warnOnce(this.#client, UNTRUSTED_PROXY);
    }
    return ip;
  }
}

/** Reports whether a forwarding header starts with another address than `ip`, or has one `anywhere`. */
function forwardsOther(ip: string, header: Incoming["header"], anywhere = false): boolean {
  const hops = header("x-forwarded-for") ?? header("forwarded") ?? header("x-real-ip");
  if (!hops || hops === ip) {
    return false;
  }
  const own = parseAddress(ip);
  return String(hops).split(",", anywhere ? undefined : 1).some((entry) => {
    const address = parseAddress((/for="?([^";]*)/i.exec(entry)?.[1] ?? entry).trim());
    return address !== undefined && address !== own;
  });
}

/** Returns the remote address of the connection, or "" if it has none, as on a Unix socket. */
export function peerOf(incoming: Incoming): string {
  const socket = incoming.socket?.();
  // A TCP connection that the client has reset loses its address, and must not pass for a Unix socket.
  return socket?.remoteAddress ?? (socket?.destroyed || socket?.localAddress ? "0.0.0.0" : "");
}

/**
 * Reports whether Express or Fastify believes a long chain of strangers. Fastify does not reveal its
 * setting, and either may have a function, so this asks the getter of `request.ip`.
 */
function trustsEverybody(request: object): boolean {
  const forged = "192.0.2.1";
  const socket = { remoteAddress: "240.0.0.1" };
  const raw = { headers: { "x-forwarded-for": forged + ", 240.0.0.1".repeat(32) }, socket, connection: socket };
  try {
    const probe: { ip?: unknown } = Object.create(request, Object.getOwnPropertyDescriptors({ ...raw, raw }));
    return probe.ip === forged && !Object.hasOwn(request, "ip");
  } catch {
    return false; // a request of another kind
  }
}
