// Package diskspace reads the free space of file systems.
package diskspace
