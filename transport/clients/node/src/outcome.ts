// Ends the reservation or attempt of an admitted request, according to its response.

import type { Amounts } from "./request.js";
import type { Held } from "./reservation.js";

/** How long a slot stays taken for a response that may never end. */
export const ORPHAN_MS = 30_000;

/** How an admitted request has ended. */
export interface Ending {
  /** Undefined if it is unknown, or the handler never responded. */
  status?: number;
  /** The client disconnected before the response started. */
  abandoned?: boolean;
  /** The body has failed after the response started. */
  broken?: boolean;
}

export interface Ender {
  /** Set if the request holds a slot until its body ends. Otherwise end it as soon as its status is known. */
  onStart?(status: number, isEventStream: boolean): void;
  /** Never rejects. Only the first call counts. */
  end(ending: Ending): Promise<void>;
}

interface Rules {
  inFlight?: boolean;
  /** The costs that the request has declared. */
  costs?: Amounts;
  counts(status: number): Promise<boolean>;
  failed?(status: number): boolean | PromiseLike<boolean>;
  /** Reports whether a middleware has ended the request, which is not a failure of the backend. */
  isExcused(): boolean;
}

export function isEventStream(contentType: unknown): boolean {
  return typeof contentType === "string" && contentType.startsWith("text/event-stream");
}

function isFailure(status: number): boolean {
  return status === 429 || (status >= 500 && status !== 501 && status !== 505);
}

export function reservationEnder({ reservation, release, establish }: Held, rules: Rules): Ender {
  async function end({ status, abandoned, broken }: Ending) {
    let counts = true;
    let failed = true;
    try {
      if (status !== undefined) {
        counts = await rules.counts(status);
        failed = broken || (await (rules.failed ?? isFailure)(status));
      }
    } finally {
      // The reservation also ends if those functions throw.
      const outcome = rules.isExcused() || reservation.signal.aborted ? {} : { failed, abandoned };
      // As in a check, the declared costs are charged, and not their estimate.
      const units = Object.keys(reservation.costs).filter((unit) => unit !== "requests");
      const used = Object.fromEntries(units.map((unit) => [unit, (counts && rules.costs?.[unit]) || 0]));
      if (counts) {
        await reservation.settle(used, outcome);
      } else if (rules.inFlight) {
        await reservation.settle({ ...used, requests: 0 }, outcome); // protect learns nothing from a cancellation
      } else {
        await reservation.cancel(outcome);
      }
    }
  }
  function onStart(status: number, isEventStream: boolean) {
    if (status === 101 || (status === 200 && isEventStream)) {
      establish();
    }
  }
  let ended: Promise<void> | undefined;
  return { onStart: rules.inFlight ? onStart : undefined, end: (ending) => (ended ??= release(() => end(ending))) };
}

/** Is for an attempt that was checked, because a reservation would have taken a second slot. */
export function attemptEnder(
  counts: Rules["counts"],
  refund: () => Promise<void>,
  report: (error: unknown) => void,
): Ender {
  async function end({ status }: Ending) {
    if (status !== undefined && !(await counts(status))) {
      await refund();
    }
  }
  let ended: Promise<void> | undefined;
  return { end: (ending) => (ended ??= end(ending).catch(report)) };
}
