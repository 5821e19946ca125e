// Package lease is an implementation detail of Drossel: it leases the tokens of hot keys to the
// nodes that request them, so that those nodes can decide locally.
//
// Both ends are state machines that take the time and messages as input, and return messages. The
// owner of a group has an [Owner], which sizes leases, on top of a [Ledger], which accounts for
// them. Lost, duplicated or delayed messages and crashed holders never cause over-admission: Ledger
// has the invariants and the proof. DESIGN.md has the rules for sizing, and the cost of leases.
//
// A holder has a [Borrower] for each group, which decides when to renew, on top of a [Holder], which
// holds the balance of the lease.
//
// Ledgers and holders can also hold tokens for a check of several keys until it commits, and holders
// for a reservation until its actual cost is known. When a group moves to another owner,
// [Ledger.AppendLedger] and [OwnerFrom] transfer its ledger.
//
// The package does not send, wait, read a clock, lock, or store buckets. The zero Ledger, Holder and
// Borrower are ready to use. No type is safe for concurrent use.
package lease
