package headers

import "github.com/drossel-dev/drossel/bucket/policy"

// Path returns the decoded and cleaned path of an absolute URL or a request target. It is the same as
// policy.Path.
func Path(uri string) string { return policy.Path(uri) }

// Host normalizes a Host header or an HTTP/2 :authority, which clients can spell in many ways. The
// result is in lower case, without a port or a trailing dot. An IPv6 address keeps its brackets.
// Host is the same as policy.Host.
func Host(text string) string { return policy.Host(text) }
