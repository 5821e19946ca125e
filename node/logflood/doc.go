// Package logflood rate-limits repeated log messages.
//
// A Handler passes on the first 20 lines of each message in a minute, and suppresses the rest. At
// the end of the minute it writes the last suppressed line, with the number of the other suppressed
// lines:
//
//	level=WARN msg="refused a peer" error=... left_out=4711
//
// Two lines have the same message if their levels are equal and their texts agree up to the first
// digit or quotation mark, because some libraries put addresses into the text. Attributes are
// ignored. Up to 128 messages are counted separately in a minute; all further messages of a level
// share one count.
//
// The daemon logs through a Handler, and a node wraps its Config.Logger in one. Use New for the
// loggers of other packages.
//
// A Handler does not suppress lines below level Info, or lines logged with the context from Always.
package logflood
