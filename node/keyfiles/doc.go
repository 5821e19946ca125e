// Package keyfiles is an implementation detail of Drossel: it reads files that hold certificates,
// access tokens and secrets, and reloads them when they change.
//
// Files are compared by content, at most once a second. So it does not matter how they are
// replaced: in place, by a rename, or by swapping a symlink as Kubernetes does. If the new contents
// are inconsistent, for example while a certificate and its key are being written, the previous
// contents stay in use. A reload does not affect open connections.
//
//	follow.go       reloading files that have changed
//	server.go       a server's certificate, for crypto/tls
//	certificate.go  a node's peer certificate and CA bundle, and warnings about its expiry
//
// The package does not listen, request certificates, or run timers.
package keyfiles
