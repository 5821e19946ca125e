// Package exhausted remembers how little is left of the limits that have just denied a key, so that a
// fallback continues from there. A local share starts full, and would give a new burst to exactly the
// clients that are being denied.
//
// A fallback asks this package before its share, and admits only what both allow. Together they act like a
// share that started at the known level. The share itself is not drained, so the next answer of an owner
// replaces all that was assumed.
//
// The package does not admit anything, and its memory is bounded.
package exhausted
