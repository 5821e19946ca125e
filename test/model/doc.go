// Package model is a reference implementation of the accounting rules in
// cmd/drossel/docs/concepts/accounting.md: what
// is admitted, what remains, and what is billed when features are combined.
//
// It is sequential, uses exact arithmetic, and imports nothing of the product. It does not know
// nodes, leases, waiting or failures, and does not validate its input. Its tests run random sequences
// of operations against it and the product, and compare every answer.
//
// Read config.go (which limits apply), usage.go (how they count), model.go (checks, refunds and the
// bill) and reservation.go, in this order.
package model
