// Package logflood bounds how often a log repeats a message.
//
// A Handler passes on the first 20 lines of each message in a minute. At the end of the minute it writes the last of the others, with
// the number of those that are missing:
//
//	level=WARN msg="refused a peer" error=... left_out=4711
//
// Lines have the same message if their levels are equal and their texts agree up to the first digit or quotation mark, because some
// libraries write addresses into the text. Attributes do not count. A minute has room for 128 messages; all further ones of a level
// count as one.
//
// The daemon logs through a Handler, and a node puts one in front of its Config.Logger. Use New for the loggers of other packages.
//
// It does not leave out lines below level Info, or those that are logged with the context of Always.
package logflood
