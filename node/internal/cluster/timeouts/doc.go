// Package timeouts records the checks that fallbacks decide because of a slow link or a starved
// process, for the log, the metrics and drossel doctor. Nothing else shows these faults, since all
// members stay connected. It does not decide which checks have timed out, and starts no goroutine.
package timeouts
