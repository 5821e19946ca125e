// Package starter holds the policy templates of drossel policy init: for a public API, an LLM
// gateway and a B2B service. Each template is fully commented and comes with passing tests.
//
// The package does not prompt for values or fill them in. The numbers are examples for the user to
// change.
package starter
