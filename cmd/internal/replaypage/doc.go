// Package replaypage writes the study of a replayed log as one HTML file: answers first, then charts and tables.
//
// The file has no scripts and loads nothing, so it can be sent by mail. It never has a line of the log, nor a query string.
//
// What it does not do: replay or count (package replay does).
package replaypage
