// Package demo runs three real nodes in one process on loopback, and puts them under load, much of
// it on one hot key. Halfway through it kills that key's owner, and at the end it compares what was
// admitted with the guaranteed bound.
//
// It does not print: cmd/drossel formats the Report.
package demo
