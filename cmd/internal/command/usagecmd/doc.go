// Package usagecmd defines the commands that read or clear what keys have used: usage, reset, meter
// and forget-key.
//
// It does not count or record usage (the node does), or change limits.
package usagecmd
