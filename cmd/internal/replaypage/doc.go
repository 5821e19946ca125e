// Package replaypage renders a replay.Study as one HTML file, with the conclusions first and then
// charts and tables.
//
// The file has no scripts or external resources, so it can be sent by email. It never contains raw
// log lines or query strings.
//
// The package does not replay or count requests; package replay does.
package replaypage
