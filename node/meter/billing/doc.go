// Package billing sends usage events over HTTP: as CloudEvents, which OpenMeter and Kong accept
// unchanged, or in the formats of Lago and Stripe.
//
// A sink acknowledges single events, and splits a rejected batch. It does not back off or retry
// later: package meter does.
package billing
