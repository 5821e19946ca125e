// Package adapters tests that the Go adapters (the middleware, the interceptors, llm and pace) behave
// alike with every limiter: single, node and the remote client. All tests run under testing/synctest.
//
// It does not start processes or clusters.
package adapters
