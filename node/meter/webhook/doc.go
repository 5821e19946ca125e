// Package webhook delivers threshold notifications: the events that a quota with notify causes when a
// key has used a given share of it.
//
//	sender, err := webhook.Open(webhook.Config{Dir: dir, URL: url, Secrets: secret})
//	...
//	n, err := node.New(node.Config{Policies: policies, Webhook: sender})
//
// Close the Sender after the node. Each [Event] waits in a spool on disk until the receiver has accepted
// it, and is posted with a signature according to Standard Webhooks 1.0.0
// (https://www.standardwebhooks.com). cmd/drossel/docs/guides/notifications.md is the manual.
//
// The package does not decide when a threshold is reached: the node does.
package webhook
