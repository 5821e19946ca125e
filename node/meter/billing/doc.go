// Package billing sends usage events over HTTP: as CloudEvents, which OpenMeter and Kong take unchanged, or in the forms of Lago and Stripe.
//
// It does not wait or try again: package meter does.
package billing
