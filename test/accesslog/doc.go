// Package accesslog generates the access log of a web server from a seed, and computes what token buckets
// admit of it.
//
// It shares no code with the product, so tests can use its counts as a reference. It does not parse logs.
package accesslog
