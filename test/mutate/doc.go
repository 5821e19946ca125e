// Package mutate implements mutation testing: it breaks a rule in a copy of the source, and checks
// that the test for that rule fails.
//
// Only tests import it. It does not generate mutants: each package lists its own.
package mutate
