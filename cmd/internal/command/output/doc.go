// Package output formats what commands print: tables that fit a terminal, JSON, durations and
// counts, progress lines, and text from clients with its control characters escaped. It owns the
// flags --json and --wide.
//
// It does not call nodes, or know the types of their responses.
package output
