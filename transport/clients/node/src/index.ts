export { Drossel, type DrosselOptions } from "./client.js";
export type { Decision, HttpResponse } from "./decision.js";
export { DrosselError } from "./errors.js";
export { decisionOf, type LimitOptions } from "./guard.js";
export type {
  Amounts, Attributes, CheckOptions, HeaderStyle, HttpRequest, Key, RefundOptions, ReserveOptions, ResetOptions,
} from "./request.js";
export type { Outcome, Reservation, SettleOptions } from "./reservation.js";
export type { TlsOptions } from "./transport.js";
