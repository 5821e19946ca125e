// Package api implements the server and the client of the native gRPC API, drossel.v1. Nodes serve
// it with Register, and programs outside the cluster call it with Dial.
//
// The server converts between the messages of package drosselv1 and the types of package policy,
// and maps errors to status codes. A denial is a response, never an RPC error. Unless the
// grpc.Server sets another limit, it receives messages of up to 4 MiB, which is enough for 1,000
// checks with keys of the maximum size.
//
// The client balances checks over the configured nodes and batches them into as few calls as
// possible. With ClientConfig.Leases it decides hot checks locally, with tokens leased from their
// owners.
//
// The package does not interpret policies. It leaves listening and TLS termination to the code that
// creates the grpc.Server.
//
// # Files
//
//	client*        the Client: batches, endpoints, retries, deadlines, overload and outages
//	client_lease*  its leases: which checks are hot, deciding them, and renewals
//	server*        the services that a node registers
//	admin          resets and pauses, in both the server and the client
//	convert*       between messages and the types of package policy
package api
