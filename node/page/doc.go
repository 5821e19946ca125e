// Package page serves the dashboard at /ui/. It shows people on call why a customer was denied,
// which limits are exhausted, and whether the cluster is healthy.
//
// The dashboard does not change anything, and loads nothing from other hosts. Its sources are in
// the directory files, and need no build step. They call the routes under /ui/api/, which may
// change in any release.
package page
