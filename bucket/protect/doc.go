// Package protect is an implementation detail of Drossel: it adapts a concurrency limit to what a
// backend can handle, and acts as a circuit breaker when nearly all calls fail.
//
// A Controller sees every call to one backend begin and end. It compares windows of calls with a
// baseline of the backend's normal latency and failure rate. It lowers the limit if a window is
// much slower or fails more often, and raises it otherwise. DESIGN.md has the rules and their
// results.
//
// The package does not read a clock, start goroutines or lock. The caller passes the time, queues
// the waiting requests, and sets a timer according to Controller.Due.
package protect
