// Package stall turns a disk that hangs into a disk that fails.
//
// A system call on a stalled volume or a frozen file system cannot be interrupted. A [Guard] therefore
// runs it in another goroutine, and abandons it after a timeout. Until every abandoned operation has
// returned, new ones fail at once. So callers wait only once, goroutines do not pile up, and a late
// write never lands on top of a later one.
//
// Shutdown gives up on a hung disk after a few seconds ([Guard.Outlast]), and loses what is only in
// memory. The kernel may keep the dead process until the disk answers.
// node/internal/partition/DESIGN.md and node/meter/DESIGN.md describe what a hang means for
// partitions and for usage.
//
// The package does not cancel an operation, and does not decide what a failed write means.
package stall
