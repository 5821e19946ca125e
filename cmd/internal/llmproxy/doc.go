// Package llmproxy is the daemon's proxy for language model APIs. It holds the providers'
// credentials, and lets customers use them within their limits. Its manual is
// cmd/drossel/docs/reference/llm-proxy.md.
//
// A request passes these stages, and reaches the provider only if none of them refuses it:
//
//	cors.go      answers the preflight requests of browsers
//	identity.go  authenticates the customer, independently of all policies
//	route.go     selects the upstream, and refuses an ambiguous path or query
//	bodies.go    bounds the memory of request bodies
//	models.go    restricts calls and model lists to the customer's models
//	stored.go    restricts the objects that the provider stores to their owners
//	authorize.go applies both to the body, and refuses usage without a price
//	llm.Gateway  reserves tokens, and later settles what the response reports
//	forward.go   replaces the customer's key with the credential, and filters headers
//	timeouts.go  bounds the waits for the provider
//	mask.go      removes the credential from the response body
//
// A background call is settled later, by background.go. After its node has crashed, it holds no slot
// for up to crashPause. If all nodes crash, its limits keep the reserved amount beside the usage, at
// most once in that time.
//
// A provider's 429 may pause its upstream for all tenants, but never if one tenant's request may have
// caused it: pause.go has the rules.
//
// It does not listen or define flags (package server does), translate between APIs, or route
// between models.
package llmproxy
