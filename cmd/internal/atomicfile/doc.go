// Package atomicfile writes a file so that readers see either its old or its new contents, even if
// the write fails or the process dies. It writes a temporary file in the same directory, and
// renames it.
//
// The package does not lock files: of two concurrent writes, the one that finishes later wins.
package atomicfile
