// Package lending has what a client outside the cluster and a node say to each other about leases. A node is a Lender, package access
// holds it to the caller's token, and package api carries the messages and has the client's end.
//
// It does not keep an account of tokens, which package lease does, nor does it know the network.
package lending
