// Package checkcmd defines the commands that ask a node for a decision: check, reserve, settle and
// cancel. Their exit code is the decision.
//
// It does not decide requests itself, or change any setting.
package checkcmd
