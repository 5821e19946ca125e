// Package envoyimport converts the configuration of Envoy's reference rate limit service
// (envoyproxy/ratelimit) to policies that make the same decisions. Package transport/envoy maps the
// descriptors that Envoy sends to the attributes that these policies use.
//
//	domain: edge                          policies:
//	descriptors:                            edge.path=/v1/*.user:
//	- key: path                               when: {domain: [edge], descriptor: ['path,user'], path: [/v1/*]}
//	  value: /v1/*                 ->         key: [path, user]
//	  descriptors:                            limits: [{algorithm: fixed_window, rate: 10/min}]
//	  - key: user
//	    rate_limit: {unit: minute, requests_per_unit: 10}
//
// The service walks a tree without backtracking. At each level it tries an exact value, then the
// patterns in file order, then the bare key. A rule applies only at the last entry of a request's
// descriptor. So each rule becomes one policy, whose condition requires exactly the keys and values
// on the path to the rule, and excludes the values that take precedence.
//
// The policies deliberately differ from the service in two ways. They distinguish key a_b with
// value c from key a with value b_c, which the service confuses. And they treat a star in a
// request's value as an ordinary character, while the service takes such a value for an exact match
// of the pattern with the same spelling.
//
// The configuration may be embedded in a Kubernetes ConfigMap, or in Helm values as a string or a
// mapping.
//
// Costs that Envoy charges after the response become cost: {after: true}, which charges them even
// if they exceed the limit. Only Envoy's own configuration identifies these costs, so it can be
// imported along with the service's: as a file, an admin config dump, or a fragment.
//
// The importer does not guess. It omits what it cannot express and adds a note with the line and
// whether decisions change. It does not read the service's environment settings, such as global
// shadow mode.
package envoyimport
