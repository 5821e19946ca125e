// Package queue is an implementation detail of Drossel: it orders the requests that wait for one
// key, by weighted fair queueing. Tiers share by weight, the flows of a tier share equally, and
// each flow is first come, first served. A flow is the unit of fairness, such as a tenant.
//
// The algorithm is start-time fair queueing, applied to tiers and then to the flows of a tier. Each
// has a virtual start time, its tag. When it becomes active, its tag is raised to at least the tag
// that was served last. The smallest tag is served next, and then advances by the cost, which for a
// tier is divided by its weight.
//
// The package does not read a clock or count tokens. The caller decides when to serve the first
// waiter.
package queue
