// Package record is the last stage of a decision. [Denials] counts denials and keeps what is needed
// to explain them, and [Usage] turns admitted requests into usage events.
//
// The node that receives a request records the decision, whichever node made it. So leases,
// partition moves and fallbacks make no difference to the bill. The package does not decide or
// refund anything: if usage cannot be stored, it reports that to the engine.
package record
