// Package reversals refunds what an owner has charged for an attempt that does not count: a check that was
// answered too late, and has been retried or left to the fallback, or a hold that was released too late.
//
// A charge is refunded only once it is certain, and a refund is repeated only if it certainly was not applied.
// So a lost answer may leave one charge too many, but never one too few. The package counts these.
package reversals
