// Package shed keeps an overloaded daemon deciding as many checks as it can, by refusing the excess.
//
// A refusal usually makes the caller fail open, so it is better only than an answer that comes too late.
// A [Gate] therefore refuses nothing until three things have held for a second: many checks keep arriving, the
// process waits for its CPU, and answers are late. A busy machine, a lost owner and a single burst each
// lack one of them. The Gate then adapts a limit on the checks in flight, until answers are in time.
// [Gate.Listener] does the same for new connections.
//
// It does not divide capacity among callers: package callers does.
package shed
