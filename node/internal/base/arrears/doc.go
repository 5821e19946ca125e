// Package arrears has the rules for usage that fallbacks have admitted, and that no owner has charged yet.
//
// When a backlog of such usage grows, it first stops recording limits that are not durable, because a
// flood of new keys must not lock out other clients. Durable usage is not dropped: its fallbacks deny
// requests before the backlog is full, and owners exceed their memory bound for a node that leaves.
//
// The package does not store usage: packages debts, reservations and strictstore own the backlogs.
package arrears
