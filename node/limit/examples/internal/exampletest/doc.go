// Package exampletest checks that an example's router enforces its limit. It does not open a port.
package exampletest
