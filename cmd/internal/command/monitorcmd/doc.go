// Package monitorcmd defines the commands that show what a cluster is doing: status, top, why,
// doctor, audit, leases, members and ring. Only "members rm" changes anything.
//
// It does not diagnose problems itself (cmd/internal/doctor does), or report usage (usagecmd does).
package monitorcmd
