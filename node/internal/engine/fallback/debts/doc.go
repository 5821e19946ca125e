// Package debts records the usage that this node has admitted from its local share of a limit while
// the owner was unreachable, and has the owner charge it later, exactly once.
//
// It does not keep debts on disk: they are lost with the process.
package debts
