// Package inflight has requests count in limits in flight (in_flight) for as long as they last: for middleware, interceptor and llm.
//
//	Guard.For ──► Call.Check reserves ──► Call.Begin ──► the request ──► Call.End settles
//	                                          │
//	                                      Place: renewed, or lost, and then the context of the request ends
//
// End also tells a policy with protect whether the backend has failed.
//
// It does not read requests of any protocol, and answers none.
package inflight
