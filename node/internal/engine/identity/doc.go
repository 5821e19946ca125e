// Package identity is stage 1 of the engine: it finds out who has sent a request.
//
// [Identifier.Identify] is the only entry point for requests. It takes these steps, and any of them may
// deny the request:
//
//	blocks                      has an operator blocked the address?        block.go
//	the limit on invalid keys   has the client guessed too often?           guesses.go, pending.go
//	the API key                 who are the user, the tenant and the tier?  apikeys.go
//	the customer's record       which tier and billing day? Suspended?      customers.go
//
// The limit on invalid keys asks the owner of the client's address about each request with a key. For
// a valid key that the node has seen, this usually adds no round trip: see [Pending]. A node answers
// the keys of one address in order, so parallel guesses reveal at most one more key per node.
//
// A key's owner may be unreachable, or wait for a disk. The key is then accepted if this node has
// cached it within apikeys.KeptFor and knows of no change since. Otherwise the request is
// unavailable. While no node answers at all, middlewares decide by themselves: see
// transport/internal/undecided.
//
// Refunds and late charges reach the former owner of a revoked or expired key for
// apikeys.FinishWithin (finish.go). Afterwards a refund is an error and a charge is denied, and the
// former owner is deleted within another hour, or by forget-key. A node that starts after a key has
// left the policy file may not know it.
//
// An [Operation] names each way in which a caller departs from these steps. The lookups in lookup.go
// serve reports and operator commands, and decide no request.
//
// The package does not match policies, charge limits or meter usage. The engine decides the limit on
// invalid keys for it, through a [Limiter].
//
// A check stays on the stack of its caller. So never store a pointer to a request or a decision, and
// never pass one through an interface or a function value.
package identity
