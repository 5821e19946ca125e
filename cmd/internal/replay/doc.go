// Package replay runs an access log through a limiter and reports who would have been limited.
//
// Every check uses the logged time, so days of traffic replay in seconds. The limiter can be
// anything from one bucket to a whole cluster. Run produces the totals. Examine makes a second pass
// to follow the most denied keys and to compare alternative policies.
//
// The package does not parse logs (see weblog), make decisions (the Limiter does), sleep, or send
// the logged requests anywhere.
package replay
