// Package overview describes a whole cluster for people on call: which limits are full and for whom, whether the cluster is whole, and whether it
// is the cause of denials. Node.Overview gathers the figures. The page and drossel top show them, in the sentences that this package makes.
//
// It does not ask nodes, or read a clock.
package overview
