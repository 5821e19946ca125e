// Package policycmd defines "drossel policy". Its subcommands write, validate, test, explain and
// import policy files, and apply, compare and roll back a cluster's policy revisions.
//
// It does not define the policy language (bucket/policy does), or manage per-key overrides
// (overridecmd does).
package policycmd
