// Package conngate limits the unauthenticated connections to a node's cluster ports.
//
// Anyone who reaches such a port can open connections, and each costs memory and a file descriptor.
// A Gate bounds how many may be in their handshake at once, and the caller bounds how long a
// handshake may take. One address gets no more slots than remain free for others, so that nodes can
// still connect during a flood.
//
// The package does not listen or authenticate.
package conngate
