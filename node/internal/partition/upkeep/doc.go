// Package upkeep does the periodic maintenance of bucket tables: it updates their wall clock
// offset, expires leases, and frees buckets that are full again. It does not decide checks.
package upkeep
