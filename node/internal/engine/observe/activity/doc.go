// Package activity turns a node's counters, which only grow, into recent evidence for the doctor: what
// each policy has decided ([Policies]), and which calls have failed ([Failures]).
//
// It costs requests nothing, because it only reads counters. It does not contact other nodes, which
// package inspect does, nor decide what is a finding.
package activity
