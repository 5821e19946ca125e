/** A call has failed. A denial is not an error. */
export class DrosselError extends Error {
  override name = "DrosselError";

  // There is no property "status" on purpose: Express and Fastify would send it to their client.
  constructor(
    /**
     * The API's error code, such as `not_found` or `unauthenticated`. It is `unavailable` if no node
     * answered, and `bad_response` if something other than Drossel did.
     */
    readonly code: string,
    message: string,
    /** Refines the code: `mismatch` or `no_policies`. */
    readonly reason?: string,
    options?: { cause: unknown },
  ) {
    super(message, options);
  }
}

/** Reports whether `error` means that the cluster cannot decide, and not that the call is wrong. */
export function isOutage(error: unknown): error is DrosselError {
  return error instanceof DrosselError && error.code === "unavailable";
}

/** Wraps a thrown value that is not an Error. A framework would take a falsy one for success. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}
