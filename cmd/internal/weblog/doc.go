// Package weblog reads the access logs of web servers, proxies and load balancers in chronological
// order.
//
// The format is detected line by line. Three tables drive the detection and are the place to add
// support for a new server: formats, prefixes (added by log collectors) and fieldNames. A line
// passes through these stages:
//
//	lines.Reader -> detector (prefixes, then a format) -> record -> setClient -> merge -> window -> Log.Next
//
// Logs are untrusted input, much of it chosen by clients. Lines that cannot be parsed are counted,
// and the first few are kept with the reason. No line stops the reader, line length is bounded, and
// memory use is independent of the size of the log.
//
// The package does not follow growing files, resolve host names, or make rate limit decisions.
package weblog
