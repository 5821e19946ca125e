// Package receiver imitates the systems that take usage events: OpenMeter, Lago with Postgres, and version 1 of Stripe's meter events. It also has a sink
// in memory, and makes the directory that a crash would leave.
//
// Only tests import it. It does not show that the real services behave so: it follows their source and their documentation.
package receiver
