// Package commandtest runs commands in the process of a test, with or without a live node.
//
// Only tests import it. It does not import any command, so that the tests inside a command's
// package can use it: they pass the commands that they run to [With].
package commandtest
