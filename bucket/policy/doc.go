// Package policy defines Drossel's policy language. It parses and validates policies, selects the
// ones that apply to a request, and builds the key of the request's buckets.
//
//	version: 1
//	exempt: [{route: /healthz}]
//	policies:
//	  anonymous: {when: {user: absent}, key: [ip], limits: [{rate: 30/min}]}
//	  api:
//	    when: {user: present, route: "/v1/*"} # matches requests that name no policy
//	    key: [user]
//	    limits: [{rate: 20/s, burst: 40}, {rate: 10_000/h}]
//	    tiers: {gold: {limits: [{rate: 200/s}]}, staff: {unlimited: true}}
//	  payments:
//	    key: [user]
//	    consistency: direct # the key's owner decides every check
//	    on_unreachable: deny # fail closed if the owner is unreachable
//	    on_owner_loss: empty # start empty after a failover
//	    limits: [{rate: 5/min}]
//	  events:
//	    key: [sensor]
//	    sample: 10% # one check in ten is decided and charged for all ten
//	    on_unreachable: allow # fail open
//	    limits: [{rate: 1k/s}]
//	  mail:
//	    key: [domain]
//	    with: [customer] # both policies are charged, or neither
//	    limits: [{algorithm: pacer, rate: 5/s, max_wait: 2s}] # answers "proceed in 400 ms"
//	  customer:
//	    key: [customer]
//	    limits: [{quota: 10k/month, zone: Europe/Berlin, overage: 20%}]
//	  chat:
//	    key: [customer]
//	    limits: {output_tokens: 40k/min, in_flight: 50} # a map of limits by unit
//
// [Parse] turns such a file into a [Set], and [Definition.Set] does the same for policies written in
// Go. Both report all problems at once. [Set.Match] finds the policies for a request, [Policy.For]
// selects the variant, and [Set.Explain] describes both steps in words.
//
// An explicit key is given in Request.Key or Request.Parts instead of being built from attributes.
// [Policy] defines the terms variant, part and stored override.
//
// The package is pure: it opens no files, reads no clock and logs nothing. A Set is immutable, so it
// can be swapped while requests are in flight.
//
// It does not implement the arithmetic of limits (bucket), hash keys or locate buckets (node/internal/table,
// node), or watch policy sources. It configures leases, sampling and fallbacks, but package node
// carries them out.
//
// # Files
//
//	request*   what callers ask and get: checks, decisions, reservations, operators' requests
//	policy*    a policy, its variants, tiers and consistency, and the Set
//	parse*     reading YAML, and the table of language levels
//	validate   the rules that a valid policy follows
//	match*     which policies apply to a request: conditions, routes and hosts
//	key*       the key of a request's buckets, and its text in reports
//	apikey*    API keys, their verdicts, and customer records
//	override*  per-key overrides: their types, their text, and how changes merge
//	cost*      units and weights; what is reserved; what is billed
//	price*     price lists, model names and quotes
//	limit*     the settings of quotas and credits, concurrency limits, queues and bans
//	explain    why a request gets its policies
//	errors     errors, and problems in a file
package policy
