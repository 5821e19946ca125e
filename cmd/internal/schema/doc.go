// Package schema holds the JSON Schema (draft 2020-12) of policy files, which editors use for
// completion, hover help and validation.
//
// The schema accepts everything that policy.Parse accepts. It does not catch every error. In
// particular, it cannot check cross-references, such as the policy names in "with".
package schema
