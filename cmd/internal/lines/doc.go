// Package lines reads lines of text from plain, gzip or zstd data, including any concatenation of
// the three. The text may be UTF-8 or UTF-16, with LF or CRLF line endings.
//
// The package does not open files or interpret lines.
package lines
