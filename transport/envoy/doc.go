// Package envoy answers Envoy's rate limit service, version 3 of its API, so that a gateway asks a node directly: Envoy itself, and what is
// built on it, such as Envoy Gateway, Contour, Gloo and Istio.
//
// Each descriptor of a request becomes a policy.Request that names no policy, and the policies whose conditions hold decide it. All
// descriptors are admitted together, or none of them is charged. What a policy can ask of a descriptor are attributes:
//
//	domain: edge
//	[remote_address: 192.0.2.7] [path: /v1/things]
//
//	domain          edge
//	descriptor      remote_address,path
//	remote_address  192.0.2.7
//	path            /v1/things
//
// The attribute descriptor has the keys of all entries in their order, so a policy that asks for it applies to descriptors of just these
// entries, and to none with more:
//
//	policies:
//	  edge.path:
//	    when: {domain: edge, descriptor: "remote_address,path", path: "/v1/*"}
//	    key: [remote_address]
//	    limits: [{rate: 100/min}]
//
// AttributeNames says what becomes of keys that are there twice, or that are no names of attributes. An entry with the key host has its value in
// one spelling (headers.Host), because clients choose how they write the :authority. A policy without a condition is for every descriptor that has
// all parts of its key; with on_missing: deny it denies the others. The limit that a descriptor may bring is kept apart from those of policies,
// and from those of the same descriptor with another limit.
//
// No value of an entry makes the call fail, because Envoy forwards a request whose call has failed, past all its limits. A value of any length
// is counted like others. Where a policy goes by addresses, all values that are none share one bucket.
//
// Envoy can't delay a request. If a pacer would let it go later, it is over the limit until it could go at once, and takes no place in the
// queue. In the queue of a policy (max_wait) a call waits for nine tenths of Envoy's timeout less 20 ms at most, and without a timeout not at all.
//
// A call that is denied takes nothing of any limit, which is where this differs from Envoy's reference service.
//
// What a request costs may be known only when its response has ended, such as the tokens of a language model. Gateways then call twice: with 0 hits before the
// request, and with its cost after it (apply_on_stream_done). The policy needs cost: {after: true} for that. Its limits admit a request while anything is left, and
// book what it has cost whether it fits or not, into debt if need be, so that the next one is denied. Without it a cost that does not fit is not booked:
//
//	policies:
//	  budget:
//	    when: {domain: llm, descriptor: team}
//	    key: [team]
//	    cost: {after: true}
//	    limits: [{rate: 100_000/day}]
//
// A status names a unit only if the limit's window is one unit long, because older Envoys ignore
// unit_multiplier. Only a descriptor that has brought a multiplier gets one back.
//
// Limits in flight (in_flight) count nothing here: the service is not told when a request has ended.
//
// It does not decide anything, read Envoy's configuration or that of its reference service (drossel policy import does), or listen. It does
// not grant the quotas that the API has fields for, which no Envoy implements.
package envoy
