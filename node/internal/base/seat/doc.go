// Package seat is the interface between the router, which assigns the seats of a large fleet, and the
// ownership protocol, which acts on them. It keeps that interface out of the public package ownership.
//
// A node with a seat is a member. All others are guests: they own nothing, cast no vote, and copy their
// routes from one member, their informant. The package does not choose them: package routing does.
package seat
