// Package diskspace reads the free space of file systems.
//
// It does not reserve space, so a later write can still fail.
package diskspace
