// Package inflight holds a slot in a concurrency limit (in_flight) for the duration of a request.
// The packages middleware, interceptor and llm share it.
//
//	Guard.For ──► Call.Check reserves ──► Call.Begin ──► the request ──► Call.End settles
//	                                          │
//	                                      Slot: renewed; if it is lost, the request is cancelled
//
// End also reports backend failures to policies with protect.
//
// A Call from Guard.ForAttempt is charged in the same way, and refunded if Call.Resolve reports that its
// outcome does not count.
//
// The package does not parse or answer requests of any protocol.
package inflight
