// Package lending is an implementation detail of Drossel: it defines the lease messages between a
// node and a client outside the cluster. A node implements Lender, package access restricts it to
// what the caller's access token allows, and package api carries the messages and implements the
// client.
//
// It does not account for leased tokens, which package lease does, and contains no network code.
package lending
