// Package access authenticates and authorizes the callers of a node with access tokens.
//
// A caller presents an access token, which is a long random string. Nodes store only its hash,
// together with a Token that lists its permissions: a Role, the policies and networks that it is
// valid for, and a rate limit. A Book holds all tokens of a cluster, and nodes converge on the same
// Book by anti-entropy. A Guard provides the door.Authenticate hook that checks callers against the
// Book. Enforce, Cells and Lender then apply a token's policies and rate limit.
//
// The package does not listen, send messages or write to disk.
package access
