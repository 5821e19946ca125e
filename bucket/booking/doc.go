// Package booking is an implementation detail of Drossel: it defines the reservation updates that
// are sent to the owner of a key. It does not store reservations; package table does.
//
// The owner records how many tokens are booked for each reservation and limit. Updates carry
// absolute amounts: Ask means "at least this much, in at least this state", and Settle means
// "exactly this much, finally". The owner charges or refunds the difference, and treats an unknown
// reservation as having nothing booked. So updates are idempotent, and may arrive late, twice,
// through any node, or at a new owner.
package booking
