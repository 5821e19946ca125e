// Package survey has what an overview is made of. Each node keeps a History of its checks and a Journal of the members, and makes a Report when it is
// asked. The node that somebody looks at merges the reports of all.
//
// It does not read a clock, or start a goroutine.
package survey
