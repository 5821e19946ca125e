// Package arrears bounds the usage that fallbacks have admitted, and that no owner has charged yet.
//
// A backlog of such usage counts keys. When it grows, it first stops recording rates, because a flood of
// new keys must not lock out other clients. The usage of quotas is not dropped: their fallbacks deny
// requests before the backlog is full.
//
// The package does not store usage: packages debts, reservations and strictstore own the backlogs.
package arrears
