// Package sheet reads CSV-like tables, whether typed by hand or exported from a spreadsheet. It
// accepts commas, semicolons, tabs or vertical bars as separators, UTF-8 or UTF-16 (Excel's
// "Unicode text") with an optional byte order mark, title rows above the header, and empty rows and
// columns. It does not interpret the columns.
package sheet
