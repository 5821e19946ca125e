// Package page serves the page for people on call, at /ui/: why a customer was denied, which limits are full, and whether the cluster is whole.
//
// The page does not change anything, or load anything from other hosts. Its files are in the folder files, and need no build step. It asks the routes below
// /ui/api/, which may change with any version.
package page
