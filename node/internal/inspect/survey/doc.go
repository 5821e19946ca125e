// Package survey collects the data for the cluster overview. Each node keeps a History of its check
// rates and a Journal of membership changes, and produces a Report on request. The node that serves
// the overview merges the reports of all nodes.
//
// The package does not read a clock or start a goroutine.
package survey
