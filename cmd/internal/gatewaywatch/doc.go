// Package gatewaywatch finds the mistakes of gateways that only a daemon's listeners can see: calls that
// are refused before any policy decides them, and attributes or costs that cannot arrive.
//
// It counts the calls of each route and keeps the last error, but does not judge them: the doctor does.
package gatewaywatch
