// Sends the middleware checks of one turn of the event loop together. An HTTP request for each would
// cost about as much CPU as the request that it limits.

import { afterTurn } from "#transport";

import { type ApiError, type Call, type Cluster, isRefusal } from "./cluster.js";
import { DrosselError } from "./errors.js";

// These keep a batch below its limit of 1 MiB, even if each character takes 3 bytes.
const MAX_CHECKS = 128;
const MAX_LENGTH = 2048;

interface Item {
  body: string;
  call: Call;
  resolve(answer: unknown): void;
  reject(error: unknown): void;
}

interface Result {
  decision?: object;
  error?: ApiError;
}

/** Is only for checks with `http`, and without a request ID or signal, which would apply to the whole batch. */
export class Batcher {
  readonly #cluster: Cluster;
  #items: Item[] = [];

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Is like posting `body` to /v1/check. */
  check(body: string, call: Call): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const item = { body, call, resolve, reject };
      if (!afterTurn || body.length > MAX_LENGTH) {
        this.#sendAlone(item);
      } else if (this.#items.push(item) === 1) {
        afterTurn(() => this.#flush());
      }
    });
  }

  #flush(): void {
    while (this.#items.length > 0) {
      const items = this.#items.splice(0, MAX_CHECKS);
      if (items.length === 1) {
        this.#sendAlone(items[0] as Item);
      } else {
        this.#send(items).catch((error: unknown) => items.forEach((item) => item.reject(error)));
      }
    }
  }

  #sendAlone({ body, call, resolve, reject }: Item): void {
    this.#cluster.post("/v1/check", body, call).then(resolve, reject);
  }

  async #send(items: Item[]): Promise<void> {
    const body = `{"checks":[${items.map((item) => item.body).join()}]}`;
    const { results } = (await this.#cluster.post("/v1/check_batch", body, {})) as { results?: Result[] };
    items.forEach((item, i) => {
      const { decision = {}, error } = results?.[i] ?? {};
      if (!error) {
        item.resolve(decision);
      } else if (isRefusal(error)) {
        this.#sendAlone(item); // it may have to wait in a queue, or go to another node
      } else {
        const { code = "internal", message = code, reason } = error;
        const isOutage = ["internal", "deadline_exceeded", "cancelled"].includes(code); // it may have been charged
        item.reject(new DrosselError(isOutage ? "unavailable" : code, message, reason));
      }
    });
  }
}
