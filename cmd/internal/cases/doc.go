// Package cases runs the test files of drossel policy test. A test case is a sequence of requests
// in virtual time, with the expected decisions:
//
//	policies: limits.yaml            # relative to this file
//	start: 2026-03-01T00:00:00Z      # initial time; default 2026-01-01T00:00:00Z
//	cases:
//	  - name: a free user gets five a second
//	    attributes: {user: ann, tier: free, route: /v1/things}
//	    steps:
//	      - {times: 5, expect: {allowed: true}}
//	      - {expect: {allowed: false, policy: api, limit: api, retry_after: 200ms}}
//	      - {at: 1s, times: 8, expect: {allowed: 5, remaining: 0}}
//	      - {at: 1min, every: 200ms, times: 1000, expect: {allowed: true}}
//
// Each case runs on a new node with full buckets. A step's "at" is an offset from the start, such
// as 90s or 1d, or a timestamp. It defaults to the time of the previous step and must not be
// earlier. The step sends its request "times" times, either all at once or spaced by "every". A
// request has the fields of a check: policy, key, attributes, cost and costs. A cost of 0 is
// decided without consuming tokens. A step inherits the attributes of its case and may override
// them.
//
// In an expectation, "allowed" is true (all requests), false (none) or a count. The other fields
// describe the last decision. Alternatively, "refused" expects the request to be rejected with an
// error that contains the given text.
//
// Cases run on the production node implementation, as a cluster of one. So there are no leases, and
// sampling is disabled because it depends on real time. The package does not read files or sleep.
package cases
