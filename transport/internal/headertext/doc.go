// Package headertext encodes the names of customers for HTTP headers, so that different names stay different.
//
// It does not validate names, or set headers.
package headertext
