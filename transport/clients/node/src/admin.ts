import { fromApi, partsOf, pathOf, queryOf, required, toApi } from "./admin-encoding.js";
import type {
  ApiKey, ApiKeyFields, Credits, Customer, CustomerFields, CustomerView, HistoryQuery, ListedOverride, OverrideChange,
  OverrideFields, StoredOverride, Usage, UsageHistory, Warned,
} from "./admin-types.js";
import { Cluster, CONNECTION, type ConnectionOptions } from "./cluster.js";
import { type Answer, type Decision, toDecision } from "./decision.js";
import { DrosselError } from "./errors.js";
import { Lanes } from "./lanes.js";
import { checkNames, wrong } from "./options.js";
import { type Attributes, duration, encode, type Key, type RefundOptions } from "./request.js";
import { activeTrace } from "./trace.js";

type Id = string | number;
type CustomerCharge = Pick<RefundOptions, "attributes" | "cost" | "costs" | "requestId">;

const CHARGE = ["attributes", "cost", "costs", "requestId"];
const API_KEY = ["user", "tenant", "tier", "name", "addresses", "expiresAt"];
const OVERRIDE = ["rate", "quota", "limits", "tier", "unlimited", "keepOthers", "expiresAt"];

/**
 * Manages customers, API keys, overrides and credits, and reads usage. There is no fallback: a call
 * that fails rejects with a `DrosselError`. All calls except `createApiKey` and `rotateApiKey` are safe
 * to repeat, `charge` and `refund` only with a `requestId`.
 */
export class Admin {
  readonly #cluster: Cluster;
  readonly #lanes: Lanes;

  constructor(options: ConnectionOptions = {}) {
    checkNames(options, CONNECTION);
    this.#cluster = new Cluster(options, 30_000);
    this.#lanes = new Lanes(this.#cluster.timeoutMs);
  }

  /** Creates a customer's record, or changes the given fields. */
  async setCustomer(id: Id, fields: CustomerFields = {}): Promise<{ customer: Customer } & Warned> {
    return this.#send("PATCH", pathOf("/v1/customers", id), toApi(fields, ["tier", "billingDay", "suspended"]));
  }

  /** Returns a customer's record, keys, usage and denials. It also works without a record. */
  async getCustomer(id: Id): Promise<CustomerView> {
    return this.#send("GET", pathOf("/v1/customers", id));
  }

  /** Removes a customer's record. Their API keys stay valid. */
  async deleteCustomer(id: Id): Promise<Warned> {
    return this.#send("DELETE", pathOf("/v1/customers", id));
  }

  /** Removes a customer's record, API keys, overrides, credits and usage. `stays` lists what may remain elsewhere. */
  async eraseCustomer(id: Id): Promise<{ apiKeys: number; stays: string[] }> {
    return this.#send("POST", pathOf("/v1/customers", id, "erase"), {});
  }

  /** Decides and bills a request of a customer, without their API key. A denial charges nothing, so test `allowed`. */
  async charge(policy: string, customer: Id, options: CustomerCharge = {}): Promise<Decision> {
    checkNames(options, CHARGE);
    return this.#decide("charge", policy, customer, options);
  }

  /** Returns the cost of a check or a charge to a customer, without their API key. */
  async refund(policy: string, customer: Id, options: CustomerCharge & Pick<RefundOptions, "agoMs"> = {}): Promise<Decision> {
    checkNames(options, [...CHARGE, "agoMs"]);
    return this.#decide("refund", policy, customer, options);
  }

  listCustomers(filters: { prefix?: string } = {}): AsyncGenerator<Customer> {
    return this.#list("/v1/customers", "customers", queryOf(filters, ["prefix"]));
  }

  /** Generates an API key. Its secret cannot be read again. */
  async createApiKey(fields: ApiKeyFields): Promise<{ secret: string; key: ApiKey } & Warned> {
    return this.#send("POST", "/v1/api-keys/generate", toApi(fields, API_KEY), false);
  }

  /** Changes the given fields of a key. */
  async updateApiKey(hash: string, fields: ApiKeyFields): Promise<{ key: ApiKey } & Warned> {
    return this.#send("PATCH", apiKeyPath(hash), toApi(fields, API_KEY));
  }

  /** Replaces a key by a new one with the same settings. The old one works for `graceMs`, by default no longer. */
  async rotateApiKey(hash: string, options: { graceMs?: number } = {}): Promise<{ secret: string; key: ApiKey } & Warned> {
    checkNames(options, ["graceMs"]);
    return this.#send("POST", `${apiKeyPath(hash)}/rotate`, { grace: duration("graceMs", options.graceMs) }, false);
  }

  async revokeApiKey(hash: string): Promise<Warned> {
    return this.#send("DELETE", apiKeyPath(hash));
  }

  listApiKeys(filters: { tenant?: Id; user?: Id } = {}): AsyncGenerator<ApiKey> {
    return this.#list("/v1/api-keys", "keys", queryOf(filters, ["tenant", "user"]));
  }

  async setOverride(policy: string, key: Key, fields: OverrideFields): Promise<OverrideChange> {
    return this.#send("PUT", pathOf("/v1/limits", policy, ...partsOf(key)), toApi(fields, OVERRIDE));
  }

  /** Returns undefined if the key has no override. */
  async getOverride(policy: string, key: Key): Promise<StoredOverride | undefined> {
    try {
      return await this.#send("GET", pathOf("/v1/limits", policy, ...partsOf(key)));
    } catch (error) {
      if (error instanceof DrosselError && error.reason === "no_override") {
        return undefined;
      }
      throw error;
    }
  }

  async deleteOverride(policy: string, key: Key): Promise<OverrideChange> {
    return this.#send("DELETE", pathOf("/v1/limits", policy, ...partsOf(key)));
  }

  listOverrides(filters: { policy?: string; prefix?: string } = {}): AsyncGenerator<ListedOverride> {
    return this.#list("/v1/limits", "keys", queryOf(filters, ["policy", "prefix"]));
  }

  /** Returns what a key has used of its limits. `attributes` such as the tier select them. */
  async usage(policy: string, key: Key, options: { attributes?: Attributes } = {}): Promise<Usage> {
    checkNames(options, ["attributes"]);
    const query = queryOf({ policy }, ["policy"]);
    partsOf(key).forEach((part) => query.append("key", part));
    for (const [name, value] of Object.entries(options.attributes ?? {})) {
      if (value !== undefined && value !== null) {
        query.append("attr", `${name}=${value}`);
      }
    }
    return this.#send("GET", `/v1/usage?${query}`);
  }

  /** Returns the totals of a policy with `usage`. Test `complete` before you rely on them. */
  async usageHistory(policy: string, options: HistoryQuery = {}): Promise<UsageHistory> {
    checkNames(options, ["subject", "from", "until", "by"]);
    const { from, until, by, ...filters } = options;
    const query = queryOf({ policy, ...filters }, ["policy", "subject"]);
    for (const [name, value] of Object.entries({ from, until, by: by?.toString() })) {
      if (value !== undefined) {
        query.set(name, typeof value === "string" ? value : value.toISOString().slice(0, 10));
      }
    }
    return this.#send("GET", `/v1/usage/history?${query}`);
  }

  /** Tops up a balance, once for each `id`, such as that of the payment. A negative amount takes credits back. */
  async addCredits(policy: string, key: Key, amount: string | number | bigint, options: { id: Id }): Promise<Credits> {
    checkNames(options, ["id"]);
    if (typeof amount === "number" && !Number.isSafeInteger(amount)) {
      throw wrong("amount", amount, 'an integer, or an exact decimal such as "19.99"');
    }
    const parts = partsOf(key);
    const target = parts.length === 1 ? { key: parts[0] } : { parts };
    const id = required("id", options.id);
    return this.#send("POST", "/v1/credits", { policy, ...target, amount: required("amount", amount), id });
  }

  /** Closes the connections. Idle ones never keep the process alive. */
  close(): void {
    this.#cluster.close();
  }

  async *#list<T>(path: string, field: "keys" | "customers", query: URLSearchParams): AsyncGenerator<T> {
    for (;;) {
      const page = await this.#send<Record<typeof field, T[] | null> & { next?: string }>("GET", `${path}?${query}`);
      yield* page[field] ?? [];
      if (!page.next) {
        return;
      }
      query.set("after", page.next);
    }
  }

  async #decide(action: string, policy: string, customer: Id, options: RefundOptions): Promise<Decision> {
    const path = pathOf("/v1/customers", customer, action);
    return toDecision((await this.#exchange("POST", path, encode(policy, options).body, !!options.requestId)) as Answer);
  }

  async #send<T>(method: string, path: string, body?: object, idempotent = true): Promise<T> {
    return fromApi(await this.#exchange(method, path, body && JSON.stringify(body), idempotent)) as T;
  }

  #exchange(method: string, path: string, body: string | undefined, idempotent: boolean): Promise<unknown> {
    const call = { method, idempotent, queuedAt: performance.now(), trace: activeTrace() };
    return this.#lanes.run(call, () => this.#cluster.send(path, body, call));
  }
}

// A secret must not end up in a URL.
function apiKeyPath(hash: string): string {
  if (!/^[0-9a-f]{64}$/i.test(hash)) {
    throw new TypeError("drossel: want the hash of an API key, as createApiKey and listApiKeys return it");
  }
  return pathOf("/v1/api-keys", hash);
}
