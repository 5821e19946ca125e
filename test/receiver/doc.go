// Package receiver has mocks of the systems that receive usage events: OpenMeter, Lago with
// Postgres, and version 1 of Stripe's meter events. It also has an in-memory sink, which can
// simulate the crash of a meter, and a receiver of threshold notifications.
//
// Only tests import it. It does not prove that the real services behave this way: it follows their
// source and documentation.
package receiver
