// Package gatewaywatch finds the mistakes of gateways that only a daemon's listeners can see: calls that
// are refused before any policy decides them, and attributes or costs that cannot arrive.
//
// It does not keep the errors of calls, because they may quote a customer's values.
package gatewaywatch
