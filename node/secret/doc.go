// Package secret rotates the shared secret of a cluster while its nodes are running.
//
// A secret is arbitrary bytes, such as 32 bytes from /dev/urandom in a file. A rotation has three
// steps. Each step writes a new file, and is complete when all nodes have that file:
//
//	Add      nodes accept a new secret, and keep using the old one
//	Use      nodes use the new secret, and still accept the old one
//	Remove   nodes accept only the new secret
//
// After the first step the file is text, with a first line that distinguishes it from a raw secret.
// It also holds the cluster's identity, which is derived from the first secret and never changes:
// bucket IDs depend on it, and nodes use it to recognize members of their cluster.
//
// The package does not distribute the file to the nodes.
package secret
