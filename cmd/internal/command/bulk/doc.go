// Package bulk imports CSV files into a cluster. It matches the header to known columns, finds
// lines that conflict, sends the others in concurrent batches with retries, and reports the result.
//
// It does not know what a line means: each import command describes that in a [Format].
package bulk
