// Package slack measures how long a process waits for its CPU, and derives how much longer than usual
// a node should wait for its peers. It does not decide which waits are safe to extend: package
// ownership and the cluster's deadlines do.
package slack
