// Package sleep waits for a request's turn, unless the request is cancelled first. It does not decide
// how long to wait.
package sleep
