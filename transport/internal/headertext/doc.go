// Package headertext encodes text for HTTP header values.
package headertext
