// Package census counts the keys of a table by how much of each limit they have used. It walks through the table only when somebody asks, and
// rests in between, so that it takes a few thousandths of a core however many keys there are.
//
// It does not know the names of keys.
package census
