// Package bench compares Drossel with its alternatives, such as golang.org/x/time/rate for a check
// in the same process, and a Lua token bucket in Redis for a check in another. README.md has the
// commands, and explains each figure.
//
// The compared systems alternate within one run, in slices of a fraction of a second, so that noise
// affects them equally. The package is a separate module, so that users of Drossel do not depend on
// its competitors. It requires Unix, because it reads CPU time with getrusage.
//
// The package does not test correctness or enforce performance targets. A benchmark fails only if a
// system did not do the work that was timed.
package bench
