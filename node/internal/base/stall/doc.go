// Package stall turns a disk that hangs into a disk that fails.
//
// A system call on a stalled volume or a frozen file system cannot be interrupted. A [Guard] therefore
// runs it in another goroutine, and abandons it after a timeout. Until every abandoned operation has
// returned, new ones fail at once. So callers wait only once, goroutines do not pile up, and a late
// write never lands on top of a later one.
//
// The package does not cancel an operation, and does not decide what a failed write means.
package stall
